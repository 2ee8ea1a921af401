# What a container gets from its pod's spec, and how it starts and ends.
from() { echo "{name: $1, valueFrom: {fieldRef: {fieldPath: $2}}}"; }
amount() { echo "{name: $1, valueFrom: {resourceFieldRef: {resource: $2, divisor: $3}}}"; }
amounts="$(amount CPU_LIMIT limits.cpu 1m), $(amount MEMORY_LIMIT limits.memory 1Ki)"
fallback="terminationMessagePolicy: FallbackToLogsOnError"
prefixed=
for prefix in "" p_ 1- '$_-' 'a.b ' ; do prefixed+="{prefix: '$prefix', configMapRef: {name: values}}, {prefix: '$prefix', secretRef: {name: values}}, "; done
{
  echo "---"; echo "{apiVersion: v1, kind: ConfigMap, metadata: {name: values}, data: {map-key: one}}"
  echo "---"; echo "{apiVersion: v1, kind: Secret, metadata: {name: values}, stringData: {secret-key: two}}"
  echo "---"; echo "{apiVersion: v1, kind: Service, metadata: {name: foo}, spec: {ports: [{port: 8765, targetPort: 8080}]}}"
  pod server "containers: [$(busybox a "mkdir /www; exec httpd -f -vv -p 8080 -h /www" "readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, initialDelaySeconds: 4},
    resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 100m, memory: 32Mi}}")]"
} | apply
ready pod/server
read -r server started readied < <(field pod server \
  '.status.podIP} {.status.containerStatuses[0].state.running.startedAt} {.status.conditions[?(@.type=="Ready")].lastTransitionTime')
check "readiness waits for its initial delay" [ $(($(date -d "$readied" +%s) - $(date -d "$started" +%s))) -ge 4 ]
{
  pod once "restartPolicy: Never, hostAliases: [{ip: 192.0.2.1, hostnames: [foo, bar]}],
    initContainers: [$(busybox first "echo 1 >>/d/order" "volumeMounts: [{name: d, mountPath: /d}]"),
      $(busybox second "echo 2 >>/d/order" "volumeMounts: [{name: d, mountPath: /d}]")],
    volumes: [{name: d, emptyDir: {}}], containers: [
    {name: env, image: busybox, command: [env], envFrom: [$prefixed], resources: {requests: {cpu: 20m, memory: 16Mi}, limits: {cpu: 1250m, memory: 64Mi}},
      env: [{name: MAP, valueFrom: {configMapKeyRef: {name: values, key: map-key}}}, {name: SECRET, valueFrom: {secretKeyRef: {name: values, key: secret-key}}},
        {name: BOTH, value: '\$(MAP);\$(SECRET)'}, $(from NAME metadata.name), $(from SPACE metadata.namespace), $(from UID metadata.uid),
        $(from IP status.podIP), $(from HOST status.hostIP), $(from HOSTS status.hostIPs), $amounts, $(amount CPU requests.cpu 1m),
        $(amount MEMORY requests.memory 1Ki)]},
    {name: words, image: busybox, command: [echo, 'command=\$(A)'], args: ['args=\$(A)'], env: [{name: A, value: a}]},
    $(busybox plain 'echo out; echo err >&2; echo limits $CPU_LIMIT $MEMORY_LIMIT; echo order $(cat /d/order); touch /file && echo writable
      ;ip link add d0 type bridge 2>/dev/null || echo unprivileged; cat /etc/hosts; echo text >/sub/file; echo subpath $(cat /d/once/file)
      ;cd /run/secrets/kubernetes.io/serviceaccount || cd /var/run/secrets/kubernetes.io/serviceaccount; echo account $(cat namespace) $(head -c 2 token) $(head -n 1 ca.crt)' \
      "env: [$amounts, $(from NAME metadata.name)], securityContext: {privileged: false, readOnlyRootFilesystem: false}, $fallback,
      volumeMounts: [{name: d, mountPath: /d}, {name: d, mountPath: /sub, subPathExpr: '\$(NAME)'}]"),
    $(busybox locked 'touch /file; echo user $(id -u); grep NoNewPrivs /proc/self/status; printf custom >/dev/custom' \
      "terminationMessagePath: /dev/custom, securityContext: {runAsUser: 65534, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false}"),
    $(busybox file 'echo log; printf file >/dev/termination-log' "$fallback"),
    $(busybox fails 'printf log; exit 1' "$fallback")]"
  pod users "restartPolicy: Never, securityContext: {runAsUser: 1001, runAsGroup: 2001, sysctls: [{name: kernel.shm_rmid_forced, value: '1'}]},
    containers: [$(busybox a 'echo pod $(id -u) $(id -g); sysctl kernel.shm_rmid_forced'),
      $(busybox b 'echo container $(id -u) $(id -g)' "securityContext: {runAsUser: 1002, runAsGroup: 2002}")]"
  pod init-never "restartPolicy: Never, initContainers: [$(busybox first "exit 1")], containers: [$(busybox a "exit 0")]"
  pod init-always "initContainers: [$(busybox first "exit 1")], containers: [$(busybox a "exit 0")]"
  again="restartPolicy: OnFailure, volumes: [{name: d, emptyDir: {}}],
    containers: [$(busybox a "test -e /d/ran || { touch /d/ran; exit 1; }" "volumeMounts: [{name: d, mountPath: /d}]")]"
  pod on-failure "$again"
  pod always "initContainers: [$(busybox first "exit 0")], volumes: [{name: d, emptyDir: {}}],
    containers: [$(busybox a "test -e /d/ran && exec sleep 3600; touch /d/ran" "volumeMounts: [{name: d, mountPath: /d}]")]"
  echo "---"; echo "{apiVersion: batch/v1, kind: Job, metadata: {name: again}, spec: {template: {spec: {$again}}}}"
  pod hooks "containers: [
    $(busybox a "exec sleep 3600" "lifecycle: {postStart: {exec: {command: [sh, -c, 'wget -q http://$server:8080/exec-start; true']}},
      preStop: {exec: {command: [sh, -c, 'wget -q http://$server:8080/exec-stop; true']}}}"),
    $(busybox b "exec sleep 3600" "lifecycle: {postStart: {httpGet: {host: $server, port: 8080, path: /http-start}},
      preStop: {httpGet: {host: $server, port: 8080, path: /http-stop}}}")]"
  # The containers of a pod share ports: only "well" listens.
  probe="periodSeconds: 2, timeoutSeconds: 10, initialDelaySeconds: 5"
  pod probes "containers: [$(busybox well "$serve" "livenessProbe: {httpGet: {port: 8080}, $probe}"),
    $(busybox tcp "exec sleep 3600" "livenessProbe: {tcpSocket: {port: 8080}, $probe}, readinessProbe: {exec: {command: ['false']}, $probe}"),
    $(busybox exec "touch /health; exec sleep 3600" "livenessProbe: {exec: {command: [cat, /health]}, $probe}"),
    $(busybox bad-exec "exec sleep 3600" "livenessProbe: {exec: {command: [cat, /health]}, $probe}"),
    $(busybox bad-http "exec sleep 3600" "livenessProbe: {httpGet: {port: 8080, path: /none}, $probe}"),
    $(busybox bad-grpc "exec sleep 3600" "livenessProbe: {grpc: {port: 8081}, $probe}")]"
  pod expansions "volumes: [{name: d, emptyDir: {}}], containers: [
    $(busybox absolute "exec sleep 3600" "env: [{name: P, value: /tmp}], volumeMounts: [{name: d, mountPath: /d, subPathExpr: '\$(P)'}]"),
    $(busybox upward "exec sleep 3600" "env: [{name: P, value: ..}], volumeMounts: [{name: d, mountPath: /d, subPathExpr: '\$(P)'}]"),
    $(busybox mended "exec sleep 3600" "env: [$(from P "\"metadata.annotations['path']\"")], volumeMounts: [{name: d, mountPath: /d, subPathExpr: '\$(P)'}]")]" \
    "annotations: {path: /tmp}"
} | apply
# status POD CONTAINER FIELD
status() { field pod "$1" ".status.containerStatuses[?(@.name==\"$2\")].$3"; }

within 180 prints Failed field pod once .status.phase || bad "the pod once ends"
env=$(kubectl logs once -c env) plain=$(kubectl logs once -c plain) locked=$(kubectl logs once -c locked)
read -r uid host hosts node < <(field pod once '.metadata.uid} {.status.hostIP} {.status.hostIPs[*].ip} {.spec.nodeName')
read -r cpu memory < <(field node "$node" '.status.allocatable.cpu} {.status.allocatable.memory')
[[ $cpu == *m ]] || cpu=${cpu}000
foo=$(field service foo .spec.clusterIP)
check "variables from a ConfigMap, with any prefix" contains "$env" MAP=one {,p_,1-,'$_-','a.b '}map-key=one
check "variables from a Secret, with any prefix" contains "$env" SECRET=two {,p_,1-,'$_-','a.b '}secret-key=two
check "variables from the pod's fields" contains "$env" NAME=once SPACE=containers "UID=$uid" "IP=$(field pod once .status.podIP)" "HOST=$host" "HOSTS=$hosts"
check "the pod has its node's address" prints "$host" field node "$node" '.status.addresses[?(@.type=="InternalIP")].address'
check "variables from requests and limits" contains "$env" CPU=20 MEMORY=16384 CPU_LIMIT=1250 MEMORY_LIMIT=65536
check "limits default to the node's allocatable" contains "$plain" "limits ${cpu%m} $(($(numfmt --from=auto "$memory") / 1024))"
check "variables for services" contains "$env" "FOO_SERVICE_HOST=$foo" FOO_SERVICE_PORT=8765 FOO_PORT{,_8765_TCP}"=tcp://$foo:8765" \
  FOO_PORT_8765_TCP_{PORT=8765,PROTO=tcp,"ADDR=$foo"}
check "variables expand in variables, command and arguments" contains "$env"$'\n'"$(kubectl logs once -c words)" "BOTH=one;two" "command=a args=a"
check "a variable names a subPath" contains "$plain" "subpath text"
check "both output streams are in the log" contains "$plain" out err
check "host aliases" contains "$plain" $'192.0.2.1\tfoo\tbar'
check "the service account's token, CA and namespace" contains "$plain" "account containers ey -----BEGIN CERTIFICATE-----"
check "a writable root without privileges" contains "$plain" writable unprivileged
check "a read-only root, another user and no new privileges" contains "$locked" "touch: /file: Read-only file system" "user 65534" $'NoNewPrivs:\t1'
check "termination messages from files and logs" contains \
  "$(kubectl get pod once -o jsonpath='{range .status.containerStatuses[*]}{.name} {.state.terminated.reason} {.state.terminated.message}{"\n"}{end}')" \
  "plain Completed " "locked Completed custom" "file Completed file" "fails Error log"
check "init containers run in order" contains "$plain" "order 1 2"
within 120 prints Succeeded field pod users .status.phase || bad "the pod users ends"
users=$(kubectl logs users --all-containers)
check "user and group of pod and container" contains "$users" "pod 1001 2001" "container 1002 2002"
check "a sysctl" contains "$users" "kernel.shm_rmid_forced = 1"
check "equal requests and limits are Guaranteed" prints Guaranteed field pod server .status.qosClass

waits='.status.phase} {.status.containerStatuses[0].state.waiting.reason'
check "a failed init container fails a pod that never restarts" within 120 prints "Failed PodInitializing" field pod init-never "$waits"
retried() { [ "$(field pod init-always '.status.initContainerStatuses[0].restartCount')" -ge 1 ] && prints "Pending PodInitializing" field pod init-always "$waits"; }
check "a failed init container is retried while the others wait" within 120 retried
restarts='.status.phase} {.status.containerStatuses[0].restartCount'
policies() { prints "Running 1" field pod always "$restarts" && prints "Succeeded 1" field pod on-failure "$restarts" && prints 0 status once fails restartCount; }
check "each restart policy" within 120 policies
kubectl_waits "a job completes after a restart in place" wait --for=condition=Complete job/again
check "a failed pod is deleted" kubectl delete pod once --timeout=60s

heard() { local log path; log=$(kubectl logs server); for path in "$@"; do [[ $log == *"url:/$path"* ]] || return 1; done; }
check "postStart hooks by exec and HTTP" within 120 heard exec-start http-start
kubectl delete pod hooks --grace-period=10 --wait=false >/dev/null
check "preStop hooks by exec and HTTP" within 60 heard exec-stop http-stop

restarted() { local name; for name in "$@"; do [ "$(status probes "$name" restartCount)" -ge 1 ] || return 1; done; }
check "failing liveness probes restart: exec, HTTP and gRPC" within 180 restarted bad-exec bad-http bad-grpc
check "passing liveness probes do not: exec, HTTP and TCP" contains \
  "$(kubectl get pod probes -o jsonpath='{range .status.containerStatuses[*]}{.name} {.restartCount}{"\n"}{end}')" "exec 0" "well 0" "tcp 0"
check "a failing readiness probe keeps a container unready" prints "false 0" echo "$(status probes tcp ready) $(status probes tcp restartCount)"
kubectl delete pod probes init-always --wait=false >/dev/null

refused() { local name; for name in "$@"; do prints CreateContainerConfigError status expansions "$name" state.waiting.reason || return 1; done; }
check "an absolute or upward subPath is refused" within 60 refused absolute upward mended
kubectl annotate pod expansions --overwrite path=good >/dev/null
check "a refused subPath is mended by an annotation" within 120 prints true status expansions mended ready

debugged() { kubectl debug always --image=busybox -c "$1" -- sh -c "echo $1; exec sleep 3600" && within 120 prints "$1" kubectl logs always -c "$1"; }
check "an ephemeral container runs" debugged one
second() { debugged two && prints "one two" field pod always '.spec.ephemeralContainers[*].name'; }
check "a second ephemeral container joins it" second
kubectl patch pod always -p '{"spec":{"activeDeadlineSeconds":1}}' >/dev/null
check "a deadline set later ends the pod" within 120 prints "Failed DeadlineExceeded" field pod always '.status.phase} {.status.reason'
