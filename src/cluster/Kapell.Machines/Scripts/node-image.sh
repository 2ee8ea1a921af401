#!/bin/sh
# Process 1 of the container: prepares it as a machine, runs kapell, reaps orphans, and ends the pods when it is stopped.
set -e
case ${1:-} in up|join) ;; *) exec kapell "$@";; esac
if [ -n "${KAPELL_GROUPED:-}" ]; then
  # Show the container's own cgroups as the roots, so that its pods stay within its limits and end with it.
  grep -E ' cgroup2? ' /proc/mounts | sort -u | while read -r _ place type options _; do
    [ "$type" = cgroup ] || options=rw
    umount --lazy "$place"
    # shellcheck disable=SC2001 # dash has no pattern substitution
    mount -t "$type" -o "$(echo "$options" | sed 's/,release_agent=[^,]*//')" "$type" "$place"
  done
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    # A cgroup v2 that enables controllers for its children must hold no processes itself.
    mkdir -p /sys/fs/cgroup/init
    while read -r pid; do echo "$pid" >/sys/fs/cgroup/init/cgroup.procs || true; done </sys/fs/cgroup/cgroup.procs
    controllers=$(cat /sys/fs/cgroup/cgroup.controllers)
    for controller in $controllers; do echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control; done
  fi
  mount -t tmpfs -o mode=755 tmpfs /run
  mount --make-rshared /
elif [ -w /proc/sys/net/ipv4/ip_forward ] && unshare --cgroup true 2>/dev/null; then
  KAPELL_GROUPED=1 exec unshare --cgroup "$0" "$@"
fi
if [ -w /etc ]; then
  [ -s /var/lib/kapell/machine-id ] || tr -d - </proc/sys/kernel/random/uuid >/var/lib/kapell/machine-id
  cp /var/lib/kapell/machine-id /etc/machine-id
fi
before='' folder=''
for word; do
  case $before in --data-dir) folder=$word;; esac
  case $word in --data-dir=*) folder=${word#*=};; esac
  before=$word
done
kapell "$@" --install=false &
pid=$!
trap 'kapell down --force --grace-max=5s ${folder:+"--data-dir=$folder"}; exit' TERM INT
wait $pid
