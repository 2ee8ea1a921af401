# Checks that kapell down leaves nothing on the machine, even after a crash. Starts its own cluster.
left=$(mktemp -d /tmp/kapell-left.XXXX)
id=$(printf %s "$left" | sha256sum | cut -c1-8)
quit_up() { timeout 120 "$kapell" up --offline --detach --data-dir "$left" --images "$images" --node-name=node1 --etcd-port=12479 --etcd-peer-port=12480 --secure-port=16543 --kubelet-port=20350 "$@"; }
# Prints the cluster's leftovers by name: network namespaces, mounts, bridges, shims, socket folders, cgroups and nftables tables.
remains() {
  local n
  while read -r n; do [ ! -e "/run/netns/$n" ] || echo "namespace $n"; done <"$left/namespaces"
  awk -v a="/run/kapell/$id" -v b="$left/" 'index($2, a) == 1 || index($2, b) == 1 { print "mount " $2 }' /proc/mounts
  [ ! -e "/sys/class/net/kap$id" ] || echo "bridge kap$id"
  pgrep -f "containerd.*/$id/" | sed 's/^/process /'
  [ ! -e "/run/kapell/$id" ] || echo "folder /run/kapell/$id"
  for n in $(ls "$left/kubelet/pods" 2>/dev/null); do find /sys/fs/cgroup -maxdepth 4 -name "pod$n" | sed 's/^/cgroup /'; done
  nft list tables 2>/dev/null | sed -n "/$id/p"
}
for how in "is stopped" "has crashed" "has lost its runtime"; do
  check "a cluster that $how: up" quit_up
  KUBECONFIG=$left/kubeconfig kubectl create deployment two --image=nginx --replicas=2 >/dev/null 2>&1
  eventually "a cluster that $how: its pods run" 90 bash -c "grep -rhoE 'cni-[0-9a-f-]+' /run/kapell/$id/state --include=config.json | sort -u >$left/namespaces && [ \$(wc -l <$left/namespaces) -ge 2 ]"
  want "a cluster that $how: something is there to be cleaned" "namespace cni-" remains
  [ "$how" = "is stopped" ] || kill -9 "$(cat "$left/kapell.pid")" "$(cat "$left/containerd/containerd.pid")"
  [ "$how" != "has lost its runtime" ] || rm "$left/containerd/config.toml"
  check "a cluster that $how: down" "$kapell" down --now --data-dir "$left"
  want "a cluster that $how leaves nothing" "^0$" bash -c "$(declare -f remains); left=$left id=$id; remains | tee /dev/stderr | wc -l"
done
want "a start that fails" "not ready after" fails "$kapell" up --offline --data-dir "$left" --images "$images" --node-name=node1 --etcd-port=12479 --etcd-peer-port=12480 --secure-port=16543 --kubelet-port=20350 --ready-timeout 1ms
want "a start that fails leaves nothing" "^0$" bash -c "$(declare -f remains); left=$left id=$id; remains | grep -v folder | tee /dev/stderr | wc -l"
"$kapell" down --now --data-dir "$left" >/dev/null; rm -rf "$left" # its node would keep the former pod range
check "a cluster that crashes without pods" quit_up --cluster-cidr=10.71.0.0/16
kill -9 "$(cat "$left/kapell.pid")" "$(cat "$left/containerd/containerd.pid")"
# A kubelet keeps a tmpfs for Secrets, and a bind mount that makes its folder shared. A reboot would remove both.
for point in kubelet/memory kubelet; do ! mountpoint -q "$left/$point" || umount --lazy "$left/$point"; done
check "its folder can be removed" rm -rf "$left"
before=$left left="$left with blanks"
check "a cluster in a folder with blanks: up" quit_up
KUBECONFIG="$left/kubeconfig" kubectl run web --image=nginx >/dev/null
KUBECONFIG=$left/kubeconfig kubectl_waits "a cluster in a folder with blanks: a pod with a secret runs" wait --for=condition=Ready pod/web
"$kapell" down --now --data-dir "$left" >/dev/null
want "a cluster in a folder with blanks leaves no mount" "^0$" exits 1 grep -c 'kapell-left.*040with' /proc/mounts
rm -rf "$left"; left=$before-next
check "its range is free for the next cluster" quit_up --cluster-cidr=10.71.0.0/16
"$kapell" down --now --data-dir "$left" >/dev/null; rm -rf "$left"; left=$before

# Pods end with their hooks and grace periods. Neither a link in the data folder's path nor another spelling of it changes that, and
# the files behind a subPath stay.
mkdir -p "$left-disk/host/photos"; ln -s "$left-disk" "$left-link"; left=$left-link/data
check "a cluster behind a link: up" quit_up
for name in deleted stopped; do
  KUBECONFIG=$left/kubeconfig kubectl apply -f - >/dev/null <<EOF
---
{apiVersion: v1, kind: Pod, metadata: {name: $name}, spec: {volumes: [{name: v, hostPath: {path: $before-disk/host}}], containers: [{name: a,
  image: busybox, command: [sh, -c, 'trap "sleep 2; echo signal >>/data/$name; exit" TERM; echo start >/data/$name; sleep 999 & wait'],
  lifecycle: {preStop: {exec: {command: [sh, -c, 'echo hook >>/data/$name']}}}, volumeMounts: [{name: v, mountPath: /data, subPath: photos}]}]}}
EOF
  eventually "a cluster behind a link: pod $name runs" 90 test -e "$before-disk/host/photos/$name"
done
check "a pod with a subPath is deleted" env KUBECONFIG="$left/kubeconfig" kubectl delete pod deleted --timeout=180s
want "down says what it waits for" "waiting for pod default/stopped" "$kapell" down --data-dir "$before-disk/data/"
want "both pods had their hook and their signal" "^start hook signal start hook signal$" bash -c "cat '$before-disk'/host/photos/* | xargs"
want "a cluster behind a link leaves no mount" "^0$" exits 1 grep -c "$before-disk" /proc/mounts
left=$before; rm -rf "$left-link" "$left-disk"

# The same data path in another mount namespace is a different cluster, although its processes have the same command lines.
mkdir "$left" "$left-other"
export -f quit_up
kapell=$kapell left=$left images=$images unshare --mount --net --propagation private bash -c '
  mount -t tmpfs tmpfs /run && mount --bind "$left-other" "$left" && ip link set lo up && quit_up
  KUBECONFIG=$left/kubeconfig kubectl run other --image=nginx && KUBECONFIG=$left/kubeconfig kubectl wait --for=condition=Ready pod/other --timeout=180s
  touch "$left/runs"; while [ ! -e "$left/end" ]; do sleep 0.2; done
  pgrep -fc "containerd-shim.*/$(printf %s "$left" | sha256sum | cut -c1-8)/" >"$left/shims"
  "$kapell" down --now --data-dir "$left"' >"$left-other.log" 2>&1 & elsewhere=$!
eventually "another cluster at the same path, elsewhere" 90 test -e "$left-other/runs"
check "a cluster at the same path: up" quit_up
check "a cluster at the same path: down" "$kapell" down --now --data-dir "$left"
touch "$left-other/end"; wait $elsewhere
want "it leaves the other one's pod alone" "^1$" cat "$left-other/shims"
rm -rf "$left" "$left-other" "$left-other.log"
