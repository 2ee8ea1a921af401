#!/bin/bash
# node.sh supervise IMAGES KUBELET...: runs containerd and a kubelet in namespaces of their own, with the working directory as their disk.
# The network has no route out. Everything ends on SIGTERM, or with the parent process. Needs cgroup v1.
# With OWN_CONTAINERD=true, the command starts containerd itself.
set -eu
stage=$1 images=$2
shift 2
data=$(dirname "$0") group=$(basename "$PWD")
mapfile -t hierarchies < <(findmnt -rn -t cgroup -o TARGET)

clean_up() {
  jobs -pr | xargs -r kill -9 || true
  for root in "${hierarchies[@]}"; do
    # A cgroup is busy until its last process has exited.
    while [ -d "$root/$group" ] && ! find "$root/$group" -depth -type d -delete 2>/dev/null; do sleep 0.2; done
  done
}

supervise() {
  trap clean_up EXIT
  (
    for root in "${hierarchies[@]}"; do
      mkdir "$root/$group"
      for file in cpuset.cpus cpuset.mems; do [ ! -f "$root/$file" ] || cat "$root/$file" >"$root/$group/$file"; done
      echo 0 >"$root/$group/cgroup.procs"
    done
    exec unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child --mount-proc bash "$0" boot "$images" "$@"
  ) &
  echo $! >pid
  tail --pid=$PPID -f /dev/null &
  wait -n
}

mount_files() {
  umount -l /sys
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for root in "${hierarchies[@]}"; do
    controllers=${root##*/}
    mkdir "$root"
    mount -t cgroup -o "${controllers/systemd/none,name=systemd}" cgroup "$root"
  done
  mount -t tmpfs tmpfs /run
  mkdir /run/node var var-work cni logs
  mount --bind . /run/node
  mount -t overlay -o lowerdir=/var,upperdir=var,workdir=var-work overlay /var
  [ ! -L /var/lib/kubelet ] || rm /var/lib/kubelet # in the overlay only: a killed cluster of the host may have left its link
  mount --bind logs /var/log
  # Kubelets set these sysctls, which have no namespace. A file with the expected value covers each.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 \
    kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    [ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

boot() {
  [ $$ = 1 ]
  umask 022
  export DOTNET_EnableDiagnostics=0 # The diagnostic sockets would outlive the killed kubelet.
  install -m 644 "$data"/* "$images"/{pause,busybox}.tar .
  mount_files
  mv pods.conflist cni
  hostname node
  ip link set lo up
  ip link add eth0 up type bridge
  ip address add 192.0.2.1/24 dev eth0
  touch booted
  if [ "${OWN_CONTAINERD:-}" != true ]; then
    containerd --config containerd.toml &
    until ctr version >/dev/null; do sleep 0.2; done
    for image in pause busybox; do ctr -n k8s.io images import $image.tar; done
  fi
  # The shell stays PID 1, to reap containerd's shims.
  "$@" --config=kubelet.yaml --root-dir=/run/node/kubelet --cert-dir=/run/node/certs --node-ip=192.0.2.1 &
  wait $!
}

case $stage in
  supervise) supervise "$@";;
  boot) boot "$@";;
esac
