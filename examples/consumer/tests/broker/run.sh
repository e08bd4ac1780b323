#!/usr/bin/env bash
# Runs Apache Kafka from the folder KAFKA_JARS, as a single KRaft node on loopback:
#
#     run.sh FOLDER PORT CONTROLLER_PORT
#
# The broker replaces this process, so that a signal reaches it. A second run in the same folder keeps the data.
set -euo pipefail
folder=$1 port=$2 controller_port=$3
# The -XX options shorten the start on a small machine.
java=(java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn
    -cp "$KAFKA_JARS/*")

if [ ! -d "$folder/data" ]; then
    cat >"$folder/server.properties" <<END
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:$port,CONTROLLER://127.0.0.1:$controller_port
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:$controller_port
log.dirs=$folder/data
num.partitions=4
offsets.topic.replication.factor=1
END
    "${java[@]}" kafka.tools.StorageTool format --cluster-id concurrency-cookbook-A --config "$folder/server.properties"
fi
exec "${java[@]}" kafka.Kafka "$folder/server.properties"
