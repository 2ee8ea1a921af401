# Checks the default permissions of users, nodes and pods that docs/cluster/security.md describes.
nobody() { su -s /bin/sh nobody -c "$1"; }
open=$(stat -c %a "$dir"); chmod 755 "$dir"
want "any user of the machine sees that the cluster is well" "API .* well" nobody "$kapell status --data-dir $dir"
want "but not what runs in it" "pods +only the user who started the cluster" nobody "$kapell status --data-dir $dir"
check "and reads certificates" nobody "cat $dir/pki/ca.crt"
kubectl create secret generic guarded --from-literal=word=unreadable-word >/dev/null
apply <<'Y'
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: g-claim}
spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: g-pod}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 1000}
  volumes: [{name: s, secret: {secretName: guarded}}, {name: c, persistentVolumeClaim: {claimName: g-claim}}]
  containers: [{name: a, image: busybox, command: [sh, -c, "echo mine > /c/data; sleep 1000"], volumeMounts: [{name: s, mountPath: /s}, {name: c, mountPath: /c}]}]
Y
soon "a pod has a secret" 20 "1/1 +Running" kubectl get pod g-pod
soon "and a volume, as any user" 5 "^mine$" kubectl exec g-pod -- cat /c/data
uid=$(field pod g-pod .metadata.uid)
for closed in kubeconfig pki/ca.key pki/sa.key pki/encryption.yaml conf/kubelet.kubeconfig conf/audit-policy.yaml log/audit.log etcd volumes manifests kubelet kubelet/pods "kubelet/memory/$uid"; do
  want "$closed is closed to them" "Permission denied" fails nobody "if [ -d $dir/$closed ]; then ls $dir/$closed; else cat $dir/$closed; fi"
done
want "secrets of pods lie in memory" "^tmpfs$" stat -f -c %T "$dir/kubelet/memory/$uid"
want "and nowhere on the disk" "^0$" bash -c "grep -rlF unreadable-word '$dir/etcd' '$dir/kubelet/pods' '$dir/log' | wc -l"
want "a pod has a limit of processes" "^8192$" bash -c "cat \$(find /sys/fs/cgroup -path '*/pod$uid/pids.max' | head -n 1)"
for rule in "list pods" "get secrets" "create pods"; do want "a pod's account may not $rule" "^no$" exits 1 kubectl auth can-i $rule --as=system:serviceaccount:default:default; done
chmod "$open" "$dir"

kubectl create rolebinding g-eve --clusterrole=edit --user=eve >/dev/null
eve() { kubectl --as=eve "$@"; }
eventually "who may edit a namespace reads its secrets" 10 eve get secret guarded
want "but not those of others" "forbidden" exits 1 eve get secrets -n kube-system
want "nor nodes" "forbidden" exits 1 eve get nodes
want "gives nobody a right" "forbidden" exits 1 eve create rolebinding g-more --clusterrole=admin --user=eve
want "does not write what only nodes know" "forbidden" exits 1 eve patch pod g-pod --subresource=status --type=merge -p '{"status":{"podIP":"127.0.0.1"}}'
want "and does not lower the namespace's level" "forbidden" exits 1 eve label namespace default pod-security.kubernetes.io/enforce=privileged
kubectl label namespace default pod-security.kubernetes.io/enforce=baseline >/dev/null
want "which holds for its pods" 'violates PodSecurity "baseline:latest": privileged' exits 1 eve run g-root --image=busybox --overrides='{"spec":{"containers":[{"name":"a","image":"busybox","securityContext":{"privileged":true}}]}}'
kubectl label namespace default pod-security.kubernetes.io/enforce- >/dev/null

name=$(field pod g-pod .spec.nodeName)
port=$(field node "$name" .status.daemonEndpoints.kubeletEndpoint.Port)
kubectl create serviceaccount g-monitor >/dev/null
kubectl create clusterrole g-monitor --verb=get --resource=nodes/metrics >/dev/null
kubectl create clusterrolebinding g-monitor --clusterrole=g-monitor --serviceaccount=default:g-monitor >/dev/null
# ask ACCOUNT PATH: requests a path from the kubelet with a service account's token.
ask() { curl -s --cacert "$dir/pki/ca.crt" -H "Authorization: Bearer $(kubectl create token "$1")" "https://127.0.0.1:$port$2"; }
soon "monitoring reads the kubelet's numbers with its token" 10 "^kubelet_running_pods|^# HELP" ask g-monitor /metrics
want "and nothing else there" "Forbidden \(user=system:serviceaccount:default:g-monitor, verb=get, resource=nodes, subresource\(s\)=\[pods proxy\]\)" ask g-monitor /pods
want "a pod without that right reads none" "Forbidden" ask default /metrics
want "nor does somebody without a token" "Unauthorized" curl -s --cacert "$dir/pki/ca.crt" "https://127.0.0.1:$port/metrics"
node() { kubectl --kubeconfig "$dir/conf/kubelet.kubeconfig" "$@"; }
check "a node reads the secrets of its pods" node get secret guarded
kubectl create secret generic g-other --from-literal=a=b >/dev/null
want "and no others" "forbidden: User .*no relationship found" exits 1 node get secret g-other
want "does not get them by a pod of its own making" "can only create mirror pods" exits 1 node run g-thief --image=busybox --overrides="{\"spec\":{\"nodeName\":\"$name\"}}"
want "nor steers pods to itself" "not allowed to modify labels: node-restriction.kubernetes.io/a" exits 1 node label node "$name" node-restriction.kubernetes.io/a=b
want "a server's certificate is no client's" "Unauthorized|must be logged in" exits 1 kubectl --kubeconfig /dev/null --server "$(kubectl config view --minify -o jsonpath='{.clusters[0].cluster.server}')" \
  --certificate-authority "$dir/pki/ca.crt" --client-certificate "$dir/pki/apiserver.crt" --client-key "$dir/pki/apiserver.key" get pods
soon "the audit log says who did what" 10 '"user":\{"username":"kubernetes-admin".*"impersonatedUser":\{"username":"eve".*"resource":"secrets"' cat "$dir/log/audit.log"
kubectl delete clusterrolebinding/g-monitor clusterrole/g-monitor serviceaccount/g-monitor rolebinding/g-eve >/dev/null; kubectl delete secret guarded g-other >/dev/null; kubectl delete pod g-pod --force --grace-period=0 >/dev/null 2>&1; kubectl delete pvc g-claim >/dev/null
