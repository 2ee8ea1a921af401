# kubectl's commands against the cluster.
check "api-versions" contains "$(kubectl api-versions)" v1
want "cluster-info" "control plane.* is running at" kubectl cluster-info
want "version" '"gitCommit".*"serverVersion".*"major": "1", +"minor": "[0-9]+".*"gitCommit"' bash -c 'kubectl version -o json 2>/dev/null | tr -d "\n"'
proxied() {
  : >"$dir/proxy" # the child may truncate it only after the previous proxy's line has been read
  kubectl proxy "$1" >"$dir/proxy" 2>&1 & local proxy=$! code=0
  within 30 grep -q "Starting to serve" "$dir/proxy" &&
    says '"v1"' curl -s --noproxy '*' "${@:2}" "http://$(grep -oE '127.0.0.1:[0-9]+' "$dir/proxy" || echo localhost)/api" || code=1
  kill $proxy; return $code
}
check "proxy on port 0" proxied --port=0
check "proxy on a socket" proxied --unix-socket="$dir/socket" --unix-socket "$dir/socket"

template="{metadata: {labels: {app: web}},
  spec: {terminationGracePeriodSeconds: 1, containers: [$(busybox a "$serve" "readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}")]}}"
apply <<Y
---
{apiVersion: v1, kind: ReplicationController, metadata: {name: web}, spec: {replicas: 2, template: $template}}
Y
kubectl run one --image=busybox --restart=Never --overrides='{"spec":{"terminationGracePeriodSeconds":1}}' \
  -- sh -c 'echo first; echo last; exec sleep 3600' >/dev/null
image() { prints "$1" field pod one '.spec.containers[*].image'; }
ready pod/one
check "run" image busybox
# serving COUNT: there are so many pods, and each answers with its name through the API server's proxy.
serving() {
  local names name; names=($(kubectl get pods -l app=web -o jsonpath='{.items[*].metadata.name}'))
  [ ${#names[@]} -eq "$1" ] || return 1
  for name in "${names[@]}"; do prints "$name" kubectl get --raw "/api/v1/namespaces/kubectl/pods/$name:8080/proxy/" || return 1; done
}
check "a replication controller serves from each pod" within 120 serving 2
scaled() { local count; for count in 1 2; do kubectl scale rc web --replicas=$count && within 120 serving $count || return 1; done; }
check "scale" scaled
exposed() {
  kubectl expose rc web --name=first --port=1234 --target-port=8080 && kubectl expose service first --name=second --port=2345 --target-port=8080 &&
    within 30 says web- kubectl get --raw /api/v1/namespaces/kubectl/services/first:1234/proxy/ &&
    within 30 says web- kubectl get --raw /api/v1/namespaces/kubectl/services/second:2345/proxy/
}
check "expose" exposed
described() {
  says "Controlled By:  ReplicationController/web" kubectl describe pods -l app=web && says "2 Running" kubectl describe rc web &&
    says "8080/TCP" kubectl describe service first && says "Kubelet Version:" kubectl describe node server && says Active kubectl describe namespace kubectl
}
check "describe" described
patched() {
  kubectl patch $(kubectl get pods -l app=web -o name) -p '{"metadata":{"annotations":{"x":"y"}}}' &&
    prints "y y" kubectl get pods -l app=web -o jsonpath='{.items[*].metadata.annotations.x}'
}
check "patch" patched
stopped() { kubectl delete rc web && within 60 serving 0; }
check "deleting a replication controller stops its pods" stopped
apply <<Y
---
{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {replicas: 1, selector: {matchLabels: {app: web}}, template: $template}}
Y
check "a replica set serves from each pod" within 120 serving 1

labeled() { kubectl label pod one a=b && prints pod/one kubectl get pods -l a=b -o name && kubectl label pod one a- && prints "" kubectl get pods -l a -o name; }
check "label" labeled
logs() {
  prints $'first\nlast' kubectl logs one --since=24h && prints last kubectl logs one --tail=1 && prints f kubectl logs one --limit-bytes=1 &&
    kubectl logs one --tail=1 --timestamps | grep -E '^[0-9-]+T[0-9:.]+Z last$' && within 10 prints "" kubectl logs one --since=1s
}
check "logs and their filters" logs
dry() { says nginx kubectl patch pod one -p '{"spec":{"containers":[{"name":"one","image":"nginx"}]}}' --dry-run=server -o yaml && image busybox; }
check "a dry run on the server" dry
replaced() { kubectl get pod one -o json | sed 's/"image": "busybox"/"image": "nginx"/' | kubectl replace -f - && image nginx; }
check "replace" within 20 replaced
deployment() { kubectl create deployment shop --image="$1" --replicas=0 --dry-run=client -o yaml; }
deployment nginx | apply
differs() { deployment busybox | exits 1 kubectl diff -f - | grep -cE '^(-.* image: nginx|\+.* image: busybox)$'; }
check "diff" prints 2 differs

# definition KIND SCHEMA
definition() {
  echo "---"; echo "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: ${1,}s.a.example}, spec: {group: a.example,"
  echo "  scope: Namespaced, names: {plural: ${1,}s, kind: $1}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, $2}}}]}}"
}
free="x-kubernetes-preserve-unknown-fields: true"
{
  definition Strict "properties: {spec: {type: object, required: [size], properties: {size: {type: integer, description: How large it is.}}}}"
  definition Open "$free"
  definition Nested "properties: {spec: {type: object, description: Anything goes., $free}}"
} | apply
# kubectl wait fails at once while the conditions of a new definition are null.
within 60 kubectl wait --for=condition=Established --timeout=60s crd stricts.a.example opens.a.example nesteds.a.example >/dev/null
# send VERB KIND SPEC
send() { echo "{\"apiVersion\":\"a.example/v1\",\"kind\":\"$2\",\"metadata\":{\"name\":\"$1\"},\"spec\":{$3}}" | kubectl "$1" -f -; }
strict() {
  local verb
  for verb in create apply; do
    refuses 'unknown field "spec.other"' send $verb Strict '"size":1,"other":1' && refuses "spec.size: Required value" send $verb Strict '' &&
      send $verb Strict '"size":1' || return 1
  done
  says "How large it is." kubectl explain stricts.spec.size
}
check "a custom resource is validated and explained" strict
takes_anything() {
  send create "$1" '"other":1' && send apply "$1" '"other":2' && prints "2 1" kubectl get "${1,}s" -o jsonpath='{.items[*].spec.other}' &&
    says "KIND:       $1" kubectl explain "${1,}s" && says "$2" kubectl explain "${1,}s"
}
check "unknown fields at the root are kept" takes_anything Open DESCRIPTION:
check "unknown fields of a nested object are kept" takes_anything Nested "Anything goes."
kubectl delete crd stricts.a.example opens.a.example nesteds.a.example --wait=false >/dev/null
