#!/bin/sh
# Mounts paths of the host on a machine's DISK, and boots the machine. Arguments for each: --bind or --rbind, source, target, ro or rw.
set -e
mount --bind "$DISK" "$DISK"
while [ $# -gt 0 ]; do
  mount "$1" "$2" "$3"
  [ "$4" = rw ] || mount -o remount,bind,ro "$3"
  shift 4
done
exec sh "${0%/*}/boot.sh"
