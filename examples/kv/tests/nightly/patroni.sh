#!/usr/bin/env bash
# Runs two PostgreSQL servers under Patroni, which keeps its leader lock in kv and logs in with a
# password. It must run as root, so that it can switch to the user postgres.
. "$(dirname "$0")/common.sh"

bin=$(ls -dv /usr/lib/postgresql/*/bin | tail -n 1)
chmod 711 .
echo 'patroni:secret' >user
node_flags=(--user-file user)
etcdctl_flags=(--user patroni:secret)

start_patroni() {
    mkdir -p "pg-$1"
    cat >"pg-$1/patroni.yml" <<END
scope: demo
name: pg-$1
restapi: {listen: "$ip:1400$1", connect_address: "$ip:1400$1"}
etcd3: {hosts: "$ip:11001,$ip:11002,$ip:11003", username: patroni, password: secret}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 9, postgresql: {parameters: {shared_buffers: 16MB}}}
  initdb: [{encoding: UTF8}, no-sync]
  pg_hba: [local all all trust, host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]
postgresql:
  listen: $ip:1500$1
  connect_address: $ip:1500$1
  data_dir: $folder/pg-$1/data
  bin_dir: $bin
  pgpass: $folder/pg-$1/pgpass
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: secret}}
  parameters: {unix_socket_directories: $folder/pg-$1}
END
    chown -R postgres "pg-$1"
    start "patroni-$1" setpriv --reuid postgres --regid postgres --init-groups \
        env "HOME=$folder/pg-$1" patroni "$folder/pg-$1/patroni.yml"
}

sql() { "$bin/psql" --host "$ip" --port "1500$1" --username postgres --no-align --tuples-only --command "$2"; }
is_primary() { prints f sql "$1" 'SELECT pg_is_in_recovery()'; }
lock_holder() { ctl get /service/demo/leader --print-value-only; }

# SIGQUIT is PostgreSQL's immediate shutdown, which is like a crash.
crash_postgresql() {
    if [ -e "pg-$1/data/postmaster.pid" ]; then kill -QUIT "$(head -n 1 "pg-$1/data/postmaster.pid")"; fi
}

before_exit() {
    for number in 1 2; do
        if [ -n "${pids[patroni-$number]:-}" ]; then crash "patroni-$number"; fi
        crash_postgresql $number
    done
}

primary_starts() {
    start_patroni 1
    within 120 is_primary 1 && sql 1 'CREATE TABLE notes AS SELECT 1 AS number'
}

replica_follows() {
    start_patroni 2
    within 120 prints 1 sql 2 'SELECT count(*) FROM notes'
}

# The node stays down for longer than the TTL of the lock.
primary_survives() {
    crash_leader 25 && prints pg-1 lock_holder && ! grep -i demot patroni-1.log &&
        sql 1 'INSERT INTO notes VALUES (2)' && within 60 prints 2 sql 2 'SELECT count(*) FROM notes'
}

replica_is_promoted() {
    crash patroni-1
    crash_postgresql 1
    within 120 is_primary 2 && prints pg-2 lock_holder && sql 2 'INSERT INTO notes VALUES (3)' &&
        prints 3 sql 2 'SELECT count(*) FROM notes'
}

check 'the store starts' start_cluster
check 'the first server becomes the primary' primary_starts
check 'the second server replicates it' replica_follows
check "the primary keeps its lock when the store's leader is killed" primary_survives
check 'the replica is promoted when the primary is killed' replica_is_promoted
