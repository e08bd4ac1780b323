#!/usr/bin/env bash
# Runs the Kubernetes control plane on kv, which it reaches over TLS with a client certificate.
# There is no kubelet, so pods stay pending. $KUBE is the folder with the Kubernetes programs.
. "$(dirname "$0")/common.sh"

api=https://$ip:16443
token=$(openssl rand -hex 16)

certificate() { # NAME OPTIONS..
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1 -subj "/CN=$1" \
        -keyout "$1.key" -out "$1.pem" "${@:2}"
}

store_starts() {
    certificate ca || return
    for name in store client api; do
        certificate $name -CA ca.pem -CAkey ca.key -addext basicConstraints=critical,CA:FALSE \
            -addext "subjectAltName=IP:$ip" || return
    done
    node_flags=(--client-tls-cert store.pem --client-tls-key store.key --client-tls-ca ca.pem)
    etcdctl_flags=(--cacert ca.pem --cert client.pem --key client.key)
    start_cluster
}

openssl genrsa -out accounts.key 2048 2>/dev/null
echo "$token,admin,admin,system:masters" >tokens
cat >config <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin, namespace: demo}}]
users: [{name: admin, user: {token: "$token"}}]
clusters: [{name: test, cluster: {server: "$api", certificate-authority: ca.pem}}]
END

k() { "$KUBE/kubectl" --kubeconfig config --cache-dir cache --request-timeout 60s "$@"; }
count() { k get "$@" -o name | wc -l; }

# The history is compacted, and events expire, within seconds.
start_apiserver() {
    start apiserver "$KUBE/kube-apiserver" --etcd-servers "https://$ip:11001,https://$ip:11002,https://$ip:11003" \
        --etcd-cafile ca.pem --etcd-certfile client.pem --etcd-keyfile client.key \
        --etcd-compaction-interval 5s --event-ttl 20s \
        --bind-address "$ip" --advertise-address "$ip" --secure-port 16443 --endpoint-reconciler-type none \
        --tls-cert-file api.pem --tls-private-key-file api.key --token-auth-file tokens --authorization-mode RBAC \
        --service-cluster-ip-range 10.0.0.0/24 --service-account-issuer "$api" \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key "$@"
    within 180 prints ok k get --raw /readyz
}

controller_flags=(--kubeconfig config --secure-port 0 --kube-api-qps 200 --kube-api-burst 400)
start_manager() { start "$1" "$KUBE/kube-controller-manager" "${controller_flags[@]}"; }

namespace_is_set_up() {
    start_manager manager-1
    start scheduler "$KUBE/kube-scheduler" "${controller_flags[@]}"
    k create namespace demo && within 120 k get serviceaccount default && start_manager manager-2
}

stale_update_is_refused() {
    k create configmap a && k get configmap a -o yaml >a.yaml && k label configmap a sky=blue &&
        matches Conflict k replace -f a.yaml
}

deployment_creates_pods() { k create deployment web --image none --replicas 200 && within 180 prints 200 count pods; }

unschedulable_pods() { k get pods -o yaml | grep -c 'reason: Unschedulable'; }

pages_are_complete() {
    k get pods -o name --chunk-size 0 >whole && prints 200 grep -c . whole &&
        k get pods -o name --chunk-size 7 | cmp - whole
}

scales_to() { k scale deployment web --replicas "$1" && within 180 prints "$1" count pods; }

custom_resources_work() {
    k create -f - <<END || return
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: pies.demo.test}
spec:
  group: demo.test
  scope: Namespaced
  names: {plural: pies, kind: Pie}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
END
    within 60 k get pies &&
        printf '{"apiVersion": "demo.test/v1", "kind": "Pie", "metadata": {"name": "p%s"}}' {1..30} | k create -f - &&
        prints 30 count pies
}

watch_sees_each_change() {
    start watch "$KUBE/kubectl" --kubeconfig config --cache-dir cache get configmap a --watch \
        --output-watch-events -o 'jsonpath={.type}{"\n"}'
    within 60 grep ADDED watch.log && k label configmap a sea=green && k delete configmap a &&
        within 60 prints 'ADDED MODIFIED DELETED' xargs -a watch.log && crash watch
}

old_revision_is_compacted() {
    local version
    version=$(sed -n 's/.*resourceVersion: "\(.*\)"/\1/p' a.yaml)
    within 90 matches 'too old' k get --raw "/api/v1/configmaps?resourceVersionMatch=Exact&resourceVersion=$version"
}

event_expires() {
    k create -f - <<<'{"apiVersion": "v1", "kind": "Event", "metadata": {"name": "e"}, "involvedObject": {"namespace": "demo"}}' &&
        sleep 5 && k get event e && within 60 matches NotFound k get event e
}

# For this the store must report a version that the API server trusts, and answer progress requests.
lists_come_from_the_cache() {
    k get --raw /metrics | grep '^apiserver_watch_cache_consistent_read_total' >reads
    grep 'success="true"' reads && ! grep -E 'fallback="true"|success="false"' reads
}

standby_takes_over() {
    local transitions=(k -n kube-system get lease kube-controller-manager -o 'jsonpath={.spec.leaseTransitions}')
    prints 0 "${transitions[@]}" && crash manager-1 && within 90 prints 1 "${transitions[@]}" && scales_to 25
}

namespace_is_deleted() { k delete namespace demo --timeout 180s && prints 0 count pods,pies,configmaps,deployments; }

# Without its cache, the API server passes every list and watch on to the store.
apiserver_restarts() {
    for name in manager-2 scheduler apiserver; do crash $name; done
    start_apiserver --watch-cache=false --etcd-compaction-interval 2m &&
        k get crd pies.demo.test && matches NotFound k get namespace demo
}

configmaps() { # QUERY OPTIONS..
    curl --silent --fail --cacert ca.pem --header "Authorization: Bearer $token" \
        "$api/api/v1/namespaces/default/configmaps$1" "${@:2}"
}

create_configmaps() {
    local number=0
    until [ -e stop ]; do
        number=$((number + 1))
        configmaps '' --json "{\"metadata\": {\"name\": \"c$number\"}}" --output /dev/null --max-time 20 &&
            echo "c$number" >>acknowledged
        sleep 0.1
    done
}

# Resumes after the last event, as Kubernetes clients do.
watch_configmaps() {
    local version=$1
    for (( ; ; )); do
        configmaps "?watch=true&resourceVersion=$version" --no-buffer >>events
        version=$(grep -o '"resourceVersion":"[0-9]*' events | tail -n 1 | grep -o '[0-9]*$' || echo "$version")
        sleep 0.2
    done
}

watched_names() { grep '"type":"ADDED"' events | grep -o '"name":"c[0-9]*' | cut -d '"' -f 4 | sort; }

store_survives_crashes() {
    start watcher watch_configmaps "$(configmaps '' | grep -oE -m 1 '"resourceVersion": ?"[0-9]+' | grep -o '[0-9]*$')"
    start creator create_configmaps
    for _ in {1..10}; do
        sleep 4
        crash_leader 2 || return
    done
    for id in 1 2 3; do crash node-$id; done
    start_cluster || return
    # Writes must succeed again after the restart.
    within 120 matches "^$(($(wc -l <acknowledged) + 20)):" grep -n . acknowledged || return
    touch stop
    wait "${pids[creator]}"
    unset 'pids[creator]'
}

no_object_is_lost() {
    k -n default get configmaps -o name | grep -o 'c[0-9][0-9]*$' | sort >stored
    prints '' comm -23 <(sort acknowledged) stored
}

check 'the store starts with TLS' store_starts
check 'the API server becomes ready' start_apiserver
check 'a namespace gets its service account from the controller manager' namespace_is_set_up
check 'a ConfigMap is created and changed, and a stale update is refused' stale_update_is_refused
check 'a Deployment creates 200 pods' deployment_creates_pods
check 'the scheduler looks at all 200' within 120 prints 200 unschedulable_pods
check 'a list in pages of 7 is the whole list' pages_are_complete
check 'the Deployment shrinks to 20 pods' scales_to 20
check 'a custom resource is defined and has 30 objects' custom_resources_work
check 'a watch sees each change once, in order' watch_sees_each_change
check 'an old revision is gone after compaction' old_revision_is_compacted
check 'an event expires with its lease' event_expires
check 'consistent lists come from the cache of the API server' lists_come_from_the_cache
check 'the store reports its size' matches '^apiserver_storage_size_bytes.* [1-9]' k get --raw /metrics
check 'a second controller manager takes over when the first is killed' standby_takes_over
check 'deleting a namespace deletes its objects' namespace_is_deleted
check 'a restarted API server finds its objects' apiserver_restarts
check 'writes continue through ten leader kills and a restart of all nodes' store_survives_crashes
check "none of the $(wc -l <acknowledged) acknowledged objects is lost" no_object_is_lost
check 'the watch saw every object exactly once' within 60 prints "$(cat stored)" watched_names
