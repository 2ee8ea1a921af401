#!/bin/sh
# A machine's PID 1. It sets up the namespaces: the host's programs are read-only, and the machine's writes go to its own disk.
# Variables: NAME, ADDRESS, DISK, PROGRAM, IMAGES, LABS (a folder to hide), CGROUPS (cgroup folders), and optionally OVERLAYS (more folders
# in the root that the machine may write to), or SHARES (see OwnRoot.cs).

# Shows all of the host's files, with overlays where the machine writes. Only the host's root can copy files up.
host_root() {
  # Remount the host's file systems read-only.
  while read -r _ place _; do
    case $place in /proc|/proc/*|/sys|/sys/*|/dev|/dev/*|/run|/run/*|"$DISK"|"$DISK"/*) continue;; esac
    mount -o remount,bind,ro "$place" 2>/dev/null || [ ! -d "$place" ] || mount -t tmpfs -o ro,size=0 none "$place"
  done <<MOUNTS
$(cat /proc/mounts)
MOUNTS

  # Mount the machine's writable folders.
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir -p /run/lab/disk /run/lab/program /run/lab/images /run/lab/.written /run/lab/.work /run/lock
  mount --rbind "$DISK" /run/lab/disk
  rm -f /run/lab/disk/.boot-room # An overlay that cannot make its work folder, as on a full disk, would be read-only.
  # An overlay lets kapell upgrade replace the program on this machine's disk.
  mkdir -p /run/lab/disk/program /run/lab/disk/.program
  mount -t overlay -o "lowerdir=$PROGRAM,upperdir=/run/lab/disk/program,workdir=/run/lab/disk/.program" overlay /run/lab/program
  mount -t overlay -o "lowerdir=$IMAGES,upperdir=/run/lab/.written,workdir=/run/lab/.work" overlay /run/lab/images
  if [ -d /var/lib/kubelet ] && [ ! -e /run/lab/disk/var ]; then # a whiteout hides the folder of the host's kubelet
    mkdir -p /run/lab/disk/var/lib; mknod /run/lab/disk/var/lib/kubelet c 0 0
  fi
  for folder in etc var ${OVERLAYS:-}; do
    mkdir -p "/run/lab/disk/$folder" "/run/lab/disk/.$folder"
    mount -t overlay -o "lowerdir=/$folder,upperdir=/run/lab/disk/$folder,workdir=/run/lab/disk/.$folder" overlay "/$folder"
  done
  mkdir -p /run/lab/disk/data /var/lib/kapell "$LABS"; mount --rbind /run/lab/disk/data /var/lib/kapell
  mount -t tmpfs -o ro,size=0 none "$LABS"
  mount -t tmpfs -o mode=1777 tmpfs /tmp; mount -t tmpfs -o mode=1777 tmpfs /dev/shm
  [ -s /run/lab/disk/machine-id ] || rm -f /etc/kapell/config.yaml # the host's settings, at the first boot
}

share() {
  if [ -d "$2" ]; then mkdir -p ".$3"; elif [ ! -e ".$3" ]; then mkdir -p ".${3%/*}"; : >".$3"; fi
  mount -n --rbind "$2" "$PWD$3"
  [ "$1" = rw ] || mount -n -o remount,bind,ro "$PWD$3"
}

# Makes a folder of the disk the root, with the host's programs, links to the host's settings, and the shares.
own_root() {
  mkdir -p "$DISK/root" "$DISK/data"
  # Unbindable, or a share that contains the disk would copy the root into itself.
  mount -n --bind --make-unbindable "$DISK/root" "$DISK/root"
  cd "$DISK/root"
  mkdir -p etc run tmp mnt opt srv var/log var/tmp var/cache/apt/archives/partial var/lib/apt/lists/partial "./${HOME:-root}"
  [ -L var/run ] || { chmod 1777 tmp var/tmp; ln -s ../run var/run; }
  for folder in /usr /bin /sbin /lib*; do
    if [ ! -L "$folder" ]; then share ro "$folder" "$folder"; elif [ ! -L ".$folder" ]; then cp -P "$folder" .; fi
  done
  for folder in /proc /sys /dev; do share rw $folder $folder; done
  mount -n -t tmpfs -o mode=1777 tmpfs dev/shm; mount -n -t tmpfs -o mode=755 tmpfs run; mkdir run/lock

  # The host's /etc lies beside the machine's, so that its relative links work.
  if [ -d /.etc ]; then share ro /.etc /.etc; else share ro /etc /.etc; fi
  set --
  for entry in .etc/*; do
    case ${entry#*/} in cni|containerd|hostname|hosts|kapell|kubernetes|machine-id|resolv.conf) continue;; esac
    [ -L "${entry#.}" ] || [ -e "${entry#.}" ] || set -- "$@" "../$entry"
  done
  [ $# = 0 ] || ln -s -t etc "$@"
  if [ ! -d /usr/lib/cni ] && [ -d /opt/cni ] && [ ! -e opt/cni ]; then cp -R /opt/cni opt; fi

  share rw "$DISK" /run/lab/disk; share rw "$DISK/data" /var/lib/kapell
  share ro "$PROGRAM" /run/lab/program; share rw "$IMAGES" /run/lab/images
  tab=$(printf '\t')
  printf '%s\n' "$SHARES" | while IFS=$tab read -r mode source target; do [ -z "$mode" ] || share "$mode" "$source" "$target"; done
  mkdir run/host; PATH=$PATH:/usr/sbin:/sbin pivot_root . run/host; cd /
  umount -n -l /run/host; rmdir /run/host
}

set -e
if [ "${1:-}" != grouped ]; then
  for group in $CGROUPS; do echo 0 >"$group/cgroup.procs"; done
  exec unshare --cgroup sh "$0" grouped
fi
hostname "$NAME"

# Mount the cgroup hierarchies with this machine's own cgroup as their root.
hierarchies=
for group in $CGROUPS; do group=${group#/sys/fs/cgroup}; group=${group%%/kapell-lab-*}; hierarchies="$hierarchies ${group#/}"; done
[ ! -e /sys/fs/cgroup/cgroup.controllers ] || hierarchies=
mount -t sysfs sysfs /sys
if [ -z "$(echo "$hierarchies" | tr -d ' ')" ]; then
  if [ -n "$CGROUPS" ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    # A cgroup v2 that enables controllers for its children must hold no processes itself.
    mkdir -p /sys/fs/cgroup/init; echo 0 >/sys/fs/cgroup/init/cgroup.procs
    controllers=$(cat /sys/fs/cgroup/cgroup.controllers)
    for controller in $controllers; do echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control; done
  elif [ -n "${SHARES+set}" ]; then
    # runc needs a mount even if it makes no cgroups. The name tells Kapell so.
    mount -t cgroup2 -o ro undelegated /sys/fs/cgroup
  fi
else
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  for hierarchy in $hierarchies; do
    options=$hierarchy; [ "$hierarchy" != systemd ] || options=none,name=systemd
    mkdir "/sys/fs/cgroup/$hierarchy"; mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/$hierarchy"
  done
fi

if [ -n "${SHARES+set}" ]; then own_root; else host_root; fi
echo 0 >/run/lab/clock
echo "$NAME" >/etc/hostname
[ -s /run/lab/disk/machine-id ] || tr -d - </proc/sys/kernel/random/uuid >/run/lab/disk/machine-id
cp /run/lab/disk/machine-id /etc/machine-id
printf '127.0.0.1 localhost\n%s %s\n' "$ADDRESS" "$NAME" >/etc/hosts
[ ! -e /.etc/hosts ] || grep -v ^127 /.etc/hosts >>/etc/hosts || true
rm -f /etc/resolv.conf; : >/etc/resolv.conf # with systemd-resolved it is a link into the host's /run
[ -n "${SHARES+set}" ] || head -c 262144 /dev/zero >/run/lab/disk/.boot-room || echo "the disk is full"
# Container volumes need shared mount propagation.
mount --make-rshared /
echo "machine is up"
# As PID 1, reap orphaned processes.
while :; do sleep 1000000 & wait; done
