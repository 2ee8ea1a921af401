# Containers try to reach the host's files through symlinks in their volumes (CVE-2021-25741).
# Memory is limited throughout: for the containers in this file, for the control plane in tests/system/first-light.
process=$(cat "$dir/kapell.pid")
mkdir -p "$dir/walls/volume/swap/sub" "$dir/walls/outside/sub" && touch "$dir/walls/outside/sub/of-the-machine" "$dir/walls/volume/swap/sub/of-the-volume"
apply <<Y
apiVersion: v1
kind: Pod
metadata: {name: w-swap}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: v, hostPath: {path: $dir/walls/volume}}]
  containers:
  - name: a
    image: busybox
    resources: {limits: {memory: 64Mi}}
    command: [sh, -c, "cd /v; ln -s $dir/walls/outside evil; while true; do mv -T swap kept; mv -T evil swap; mv -T swap evil; rm -rf swap; mv -T kept swap; done"]
    volumeMounts: [{name: v, mountPath: /v}]
Y
soon "a container exchanges a folder for a link as fast as it can" 15 "1/1 +Running" kubectl get pod w-swap
for i in $(seq 1 12); do
  for j in 1 2; do cat <<Y
apiVersion: v1
kind: Pod
metadata: {name: w-$i-$j, labels: {walls: look}}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  volumes: [{name: v, hostPath: {path: $dir/walls/volume}}]
  containers: [{name: a, image: busybox, command: [ls, /x], volumeMounts: [{name: v, mountPath: /x, subPath: swap/sub}]}]
---
Y
  done | kubectl apply -f - >/dev/null
  sleep 0.8
done
eventually "others mount that folder all the while" 60 output_lacks "Running|ContainerCreating" kubectl get pods -l walls=look --no-headers
# Read the logs pod by pod: a pod that started in the middle of a swap has no log, which would abort one kubectl logs for all.
seen=$(for pod in $(kubectl get pods -l walls=look -o name); do kubectl logs "$pod" 2>/dev/null; done)
want "and see it" "of-the-volume" echo "$seen"
want "none sees the machine's" "^0$" exits 1 grep -c of-the-machine <<<"$seen"
want "nor is anything made there" "^of-the-machine$" ls "$dir/walls/outside/sub"
kubectl create configmap walls --from-literal=k=v >/dev/null
apply <<'Y'
apiVersion: v1
kind: Pod
metadata: {name: w-plant}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: c, configMap: {name: walls}}]
  containers:
  - name: a
    image: busybox
    resources: {limits: {memory: 64Mi}}
    command: [sh, -c, "while true; do for f in /c/k /c/..data/k /c/x /var/run/secrets/kubernetes.io/serviceaccount/token; do rm -f $f; ln -sf /dev/zero $f; mkfifo $f; done; done 2>/dev/null"]
    volumeMounts: [{name: c, mountPath: /c}]
Y
soon "a container plants links to endless files and pipes" 15 "1/1 +Running" kubectl get pod w-plant
most() { awk '/VmHWM/ { print $2 }' "/proc/$process/status"; }
echo 5 >"/proc/$process/clear_refs" # resets the peak resident memory (VmHWM)
before=$(most)
for i in $(seq 1 10); do kubectl create configmap walls --from-literal=k=v$i --dry-run=client -o yaml | kubectl apply -f - >/dev/null 2>&1; sleep 1; done
after=$(most)
[ -n "$after" ] && [ "$after" -lt $((before + 300000)) ] && ok "the kubelet reads none of them (at most $((after / 1024)) MiB resident)" || bad "resident memory went from $before to $after KiB"
want "and is the same process" "^$process\$" cat "$dir/kapell.pid"
check "which runs" kill -0 "$process"
soon "and the volume still follows its object" 75 "^v10$" timeout 5 kubectl exec w-plant -- head -c 100 /c/k
want "which is read-only" "Read-only file system" exits 1 kubectl exec w-plant -- touch /c/x
kubectl delete pod --force --grace-period=0 w-swap w-plant >/dev/null 2>&1
kubectl delete pod --force --grace-period=0 -l walls=look >/dev/null 2>&1
kubectl delete configmap walls >/dev/null 2>&1
rm -rf "$dir/walls"
