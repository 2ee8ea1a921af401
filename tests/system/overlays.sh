# mount_overlays FOLDER: covers /usr, /etc and /var with overlays whose changes go to FOLDER/usr, FOLDER/etc and FOLDER/var. A test can
# then install packages, and even a killed run leaves none on the machine. Call it under `unshare --mount --propagation private`.
mount_overlays() {
  local folder
  mkdir -p "$1"/{usr,etc,var}{,.work} || return
  # These two files are often mounts, which an overlay does not show, or links into /run.
  cp -L /etc/hosts /etc/resolv.conf "$1/etc/"
  for folder in usr etc var; do
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$1/$folder,workdir=$1/$folder.work" "/$folder" || return
  done
}
