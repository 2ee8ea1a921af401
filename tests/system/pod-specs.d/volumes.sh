# The files that containers see in volumes: content, mode, owner and updates.
volumes= mounts=
volume() { volumes+="{name: $1, $2}, " mounts+="{name: $1, mountPath: /v/$1}, "; }
# keys NAME KIND OBJECT [SOURCE FIELDS] [VOLUME FIELDS]: a volume with the keys of a ConfigMap or Secret, plain or projected.
keys() {
  case $2 in
    map) volume "$1" "configMap: {name: $3, ${4:+$4,} ${5:-}}";;
    secret) volume "$1" "secret: {secretName: $3, ${4:+$4,} ${5:-}}";;
    projected-map) volume "$1" "projected: {sources: [{configMap: {name: $3, ${4:-}}}], ${5:-}}";;
    projected-secret) volume "$1" "projected: {sources: [{secret: {name: $3, ${4:-}}}], ${5:-}}";;
  esac
}
for kind in map secret projected-map projected-secret; do
  keys $kind $kind fixed
  keys $kind-again $kind fixed
  keys $kind-400 $kind fixed "" "defaultMode: 256"
  keys $kind-440 $kind fixed "" "defaultMode: 288"
  keys $kind-items $kind fixed "items: [{key: a, path: sub/x}, {key: a, path: sub/y, mode: 256}]"
  for change in created updated deleted; do keys $kind-$change $kind $change "optional: true"; done
done
name='fieldRef: {fieldPath: metadata.name}'
items="{path: name, $name}, {path: name-400, $name, mode: 256}"
for part in labels annotations; do items+=", {path: $part, fieldRef: {fieldPath: metadata.$part}}"; done
for resource in {limits,requests}.{cpu,memory}; do
  [[ $resource == *cpu ]] && divisor=1m || divisor=1Ki
  items+=", {path: $resource, resourceFieldRef: {containerName: a, resource: $resource, divisor: $divisor}}"
  items+=", {path: unset.$resource, resourceFieldRef: {containerName: b, resource: $resource, divisor: $divisor}}"
done
volume downward "downwardAPI: {items: [$items]}"
volume downward-400 "downwardAPI: {defaultMode: 256, items: [{path: name, $name}]}"
volume projected-downward "projected: {sources: [{downwardAPI: {items: [$items]}}]}"
volume projected-downward-400 "projected: {defaultMode: 256, sources: [{downwardAPI: {items: [{path: name, $name}]}}]}"
volume all "projected: {sources: [{downwardAPI: {items: [{path: name, $name}]}}, {configMap: {name: fixed, items: [{key: a, path: map}]}},
  {secret: {name: fixed, items: [{key: a, path: secret}]}}]}"
volume disk "emptyDir: {}"
volume memory "emptyDir: {medium: Memory}"
for kind in map secret projected-map; do mounts+="{name: $kind, mountPath: /v/subpath/$kind, subPath: a}, "; done
mounts+="{name: downward, mountPath: /v/subpath/downward, subPath: name}, {name: map, mountPath: /etc/nsswitch.conf, subPath: a}"

# objects NAME VALUE [NAMESPACE]: a ConfigMap and a Secret with the key a.
objects() {
  echo "---"; echo "{apiVersion: v1, kind: ConfigMap, metadata: {name: $1, namespace: ${3:-volumes}}, data: {a: $2}, binaryData: {b: 3sr+AA==}}"
  echo "---"; echo "{apiVersion: v1, kind: Secret, metadata: {name: $1, namespace: ${3:-volumes}}, stringData: {a: $2}}"
}
reader() {
  pod "$1" "nodeName: server, securityContext: {$2}, volumes: [$volumes], containers: [
    $(busybox a "exec sleep 3600" "volumeMounts: [$mounts], resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {cpu: 1250m, memory: 64Mi}}"),
    $(busybox b "echo shared >/disk/from-b; exec sleep 3600" "volumeMounts: [{name: disk, mountPath: /disk}]")]" "labels: {k: one}, annotations: {k: one}"
}
# files POD: prints "PATH MODE CONTENT" for each file of the volumes that the container can read.
files() {
  inside "$1" 'cd /v; find -L * -name "..*" -prune -o -type f -print | xargs stat -Lc "%n %a" | while read -r path mode; do
    [ -r $path ] && while read -r line || [ -n "$line" ]; do echo "$path $mode $line"; done <$path; done; true' a | tr -d '\0'
}
{ objects fixed one; objects fixed other default; objects updated one; objects deleted one; } | apply
{ reader root ""; reader user "runAsUser: 1000"; reader group "runAsUser: 1000, fsGroup: 1001"; } | apply
ready pod --all
as_root=$(files root) as_user=$(files user) as_group=$(files group)

has_keys() {
  contains "$as_root" "$1/a 644 one" "$1-again/a 644 one" "$1-400/a 400 one" "$1-items/sub/x 644 one" "$1-items/sub/y 400 one" &&
    contains "$as_user" "$1/a 644 one" "$1-items/sub/x 644 one" && contains "$as_group" "$1-440/a 440 one"
}
check "ConfigMap volumes: paths, modes and users" has_keys map
check "Secret volumes: paths, modes and users" has_keys secret
check "projected ConfigMaps: paths, modes and users" has_keys projected-map
check "projected Secrets: paths, modes and users" has_keys projected-secret
check "binary data of a ConfigMap" prints "decafe00" inside root "xxd -p /v/map/b" a
check "three sources in one projected volume" contains "$as_root" "all/name 644 root" "all/map 644 one" "all/secret 644 one"
check "a subPath of each kind of volume" contains "$as_root" "subpath/"{map,secret,projected-map}" 644 one" "subpath/downward 644 root"
check "a subPath over a file of the image" prints one inside root "cat /etc/nsswitch.conf" a

read -r cpu memory < <(field node server '.status.allocatable.cpu} {.status.allocatable.memory')
[[ $cpu == *m ]] || cpu=${cpu}000
memory=$(($(numfmt --from=auto "$memory") / 1024))
has_fields() {
  contains "$as_root" "$1/name 644 root" "$1/name-400 400 root" "$1-400/name 400 root" "$1/labels 644 k=\"one\"" "$1/annotations 644 k=\"one\"" \
    "$1/limits.cpu 644 1250" "$1/requests.cpu 644 20" "$1/limits.memory 644 65536" "$1/requests.memory 644 32768" \
    "$1/unset.limits.cpu 644 ${cpu%m}" "$1/unset.limits.memory 644 $memory"
}
check "downward API volumes: fields, resources and modes" has_fields downward
check "the projected downward API: fields, resources and modes" has_fields projected-downward

writes() {
  contains "$(inside "$1" 'cd /v; stat -c "%n %a" disk memory; stat -fc "%n %T" memory; for in in disk memory; do for mode in 644 666 777; do
    echo text >$in/$mode; chmod $mode $in/$mode; echo "$(stat -c "%n %a %u" $in/$mode) $(cat $in/$mode)"; done; done' a)" \
    "disk 777" "memory 1777" "memory tmpfs" {disk,memory}/{"644 644","666 666","777 777"}" $2 text"
}
check "emptyDir on disk and in memory, as root" writes root 0
check "emptyDir on disk and in memory, as another user" writes user 1000
check "two containers share an emptyDir" within 20 prints shared inside root "cat /v/disk/from-b" a

{ objects created new; objects updated new; } | apply
kubectl delete configmap/deleted secret/deleted >/dev/null
kubectl patch pod root -p '{"metadata":{"labels":{"k":"new"},"annotations":{"k":"new"}}}' >/dev/null
follows() {
  local now; now=$(files root)
  contains "$as_root" "$1-"{updated,deleted}"/a 644 one" && contains "$now" "$1-"{created,updated}"/a 644 new" &&
    [[ $as_root != *$'\n'$1-created/* && $now != *$'\n'$1-deleted/* ]]
}
follows_pod() { contains "$(files root)" "$1/"{labels,annotations}' 644 k="new"'; }
check "ConfigMap volumes follow changes" within 120 follows map
check "Secret volumes follow changes" within 120 follows secret
check "projected ConfigMaps follow changes" within 120 follows projected-map
check "projected Secrets follow changes" within 120 follows projected-secret
check "downward API volumes follow changes" within 120 follows_pod downward
check "the projected downward API follows changes" within 120 follows_pod projected-downward

volumes= mounts=
{
  for i in $(seq 50); do echo "---"; echo "{apiVersion: v1, kind: ConfigMap, metadata: {name: m$i}, data: {a: b}}"; keys m$i map m$i; done
  for i in $(seq 5); do
    pod many-$i "nodeName: node1, volumes: [$volumes], containers: [$(busybox a "exec sleep 3600" "volumeMounts: [$mounts]")]" "labels: {many: maps}"
  done
} | apply
kubectl_waits "five pods with fifty ConfigMap volumes each" wait --for=condition=Ready pod -l many
kubectl -n default delete configmap/fixed secret/fixed >/dev/null
