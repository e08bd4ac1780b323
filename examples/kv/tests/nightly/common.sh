# Shared by the scripts in this folder: a cluster of three nodes in a temporary folder, and checks.
# The program is $KV. KEEP=1 keeps the folder with the logs.
set -u
folder=$(mktemp -d)
cd "$folder" || exit
# A loopback address of its own keeps the ports free.
ip=127.77.$((RANDOM % 250)).$((RANDOM % 250 + 1))
declare -A pids
node_flags=() etcdctl_flags=() passed=0

finish() {
    if declare -F before_exit >/dev/null; then before_exit; fi
    kill -9 "${pids[@]}" 2>/dev/null
    wait 2>/dev/null
    if [ -n "${KEEP:-}" ]; then echo "The logs are in $folder."; else rm -rf "$folder"; fi
}
trap finish EXIT
trap 'exit 130' INT TERM

# start NAME COMMAND..: runs a command in the background, with its output in NAME.log.
start() {
    "${@:2}" >>"$1.log" 2>&1 &
    pids[$1]=$!
}

crash() {
    kill -9 "${pids[$1]}"
    wait "${pids[$1]}" 2>/dev/null
    unset "pids[$1]"
}

# within SECONDS COMMAND..: repeats a command until it succeeds.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}"; do
        ((SECONDS < end)) || return 1
        sleep 1
    done
}

# prints TEXT COMMAND..
prints() { [ "$("${@:2}")" = "$1" ]; }

# matches PATTERN COMMAND..
matches() { "${@:2}" 2>&1 | grep -E "$1"; }

# check DESCRIPTION COMMAND..: ends the script if the command fails.
check() {
    if "${@:2}" >check.log 2>&1; then
        echo "ok $((++passed)): $1"
    else
        echo "FAILED: $1"
        tail -n 15 ./*.log | cut -c 1-300
        exit 1
    fi
}

start_node() {
    start "node-$1" "$KV" node --id "$1" --data "data-$1" --listen "$ip:1200$1" --client "$ip:1100$1" \
        --peers "1=$ip:12001,2=$ip:12002,3=$ip:12003" --snapshot-after 1024 "${node_flags[@]}"
}

ctl() { etcdctl --endpoints "$ip:11001,$ip:11002,$ip:11003" "${etcdctl_flags[@]}" "$@"; }

start_cluster() {
    for id in 1 2 3; do start_node $id; done
    within 60 ctl endpoint health
}

# The columns of `endpoint status` are the URL, the ID, the version, the size and "is leader".
leader() { ctl endpoint status | awk -F ', ' '$5 == "true" { print $2; exit }' | grep .; }

# Kills the leader, and starts it again after some seconds.
crash_leader() {
    local id
    id=$(within 60 leader) || return
    crash "node-$id"
    sleep "$1"
    start_node "$id"
}
