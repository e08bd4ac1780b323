#!/usr/bin/env bash
# Installs OpenSearch from conda-forge into a temporary folder, and runs a command that finds it in ELASTICSEARCH_URL.
set -euo pipefail
. "$(dirname "$0")/../../../../.ci/databases"

folder=$(mktemp -d)
trap 'stop_databases; rm -rf "$folder"' EXIT
micromamba create --yes --quiet --prefix "$folder/conda" --channel conda-forge opensearch
home=$folder/conda/libexec/opensearch
mkdir -p "$home"/{data,logs,plugins}
# OpenSearch refuses to run as root.
chmod 755 "$folder"
if [ "$(id -u)" -eq 0 ]; then chown daemon "$home"/{config,data,logs}; fi

port=$(free_port)
export OPENSEARCH_JAVA_HOME=$folder/conda/lib/jvm OPENSEARCH_JAVA_OPTS='-Xms512m -Xmx512m -XX:TieredStopAtLevel=1'
# The test blocks an index by hand, and the disk monitor would lift that block.
(cd "$home" && as_user daemon bin/opensearch -E discovery.type=single-node -E network.host=127.0.0.1 \
    -E http.port="$port" -E cluster.routing.allocation.disk.threshold_enabled=false) >"$folder/log" 2>&1 &
database_servers+=($!)

export ELASTICSEARCH_URL=http://127.0.0.1:$port
until curl --silent --fail --output /dev/null "$ELASTICSEARCH_URL/_cluster/health?wait_for_status=green"; do
    if [ $SECONDS -gt 900 ] || ! kill -0 "${database_servers[0]}"; then
        cat "$folder/log" >&2
        exit 1
    fi
    sleep 1
done
"$@"
