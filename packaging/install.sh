#!/bin/sh
# Installs a release of Kapell on Debian or a derivative, and starts its service. Nothing runs before the last line, so a download of this
# script that is cut off does nothing.
set -eu

usage() {
  cat <<'USAGE'
usage: install.sh [--sha256 DIGEST] RELEASE [server | join INVITATION... | program]

  RELEASE        a folder or URL with the files of a release
  server         start a cluster, now and at each boot (the default)
  join ...       join a cluster: what kapell invite prints after the word kapell
  program        start nothing
  --sha256       the digest of the release's file SHA256SUMS, from a source that you trust

Settings go into /etc/kapell/config.yaml first. A second run changes nothing, or upgrades to a newer release.
USAGE
}

say() { printf 'install: %s\n' "$*"; }
fail() { printf 'install: %s\n  next: %s\n' "$1" "$2" | sed 's#://[^/]*@#://#' >&2; exit 1; } # without a URL's login

download() {
  case $release in
    http://*|https://*)
      if command -v curl >/dev/null; then
        curl -fsSL --retry 3 --connect-timeout 30 --speed-time 60 -o "$work/$1" "$release/$1"
      else
        wget -q --tries 4 --timeout 60 -O "$work/$1" "$release/$1"
      fi;;
    *) cp -- "$release/$1" "$work/$1";;
  esac || fail "cannot get $release/$1; nothing was changed" "check the release's address, and the room in ${work%/*}"
}

# verify FILE DIGEST
verify() {
  [ "$(sha256sum <"$work/$1" | cut -d' ' -f1)" = "$2" ] ||
    fail "$release/$1 does not have the SHA-256 \"$2\"; nothing was changed" "get the release anew; --sha256 takes 64 lower-case digits"
}

# Sets `package` to the verified Debian package for this machine.
fetch_package() {
  download SHA256SUMS
  [ -z "${digest+given}" ] || verify SHA256SUMS "$digest"
  architecture=$(dpkg --print-architecture)
  pattern="^[0-9a-f]{64}  kapell_[0-9A-Za-z.+~-]+_$architecture\\.deb\$"
  [ "$(grep -cE "$pattern" "$work/SHA256SUMS")" -eq 1 ] ||
    fail "$release/SHA256SUMS does not name one package for $architecture; nothing was changed" "check the release's address"
  line=$(grep -E "$pattern" "$work/SHA256SUMS")
  download "${line##* }"
  verify "${line##* }" "${line%% *}"
  package=$work/${line##* }
}

apt_get() { DEBIAN_FRONTEND=noninteractive apt-get -y -q -o DPkg::Lock::Timeout=600 "$@" </dev/null; }

install_package() {
  # Two builds may have the same version, so the programs are compared.
  if dpkg -s kapell 2>/dev/null | grep -q '^Status: .* installed$' &&
    dpkg-deb --fsys-tarfile "$package" | tar -xO ./usr/bin/kapell | cmp -s - /usr/bin/kapell; then
    return 0
  fi
  if dpkg -s kapell 2>/dev/null | grep -qE '^Status: .* (half-[a-z]+|unpacked)$'; then # an earlier run was killed
    DEBIAN_FRONTEND=noninteractive dpkg --configure -a </dev/null || say "dpkg has not finished the earlier run; installing anew"
  fi
  # A new machine has no package lists; one without a network has the dependencies, and cannot update them.
  set -- install --reinstall --no-remove "$package"
  apt_get "$@" || { apt_get update && apt_get "$@"; } || fail "apt-get did not install the package" "fix the error above, and run this again"
}

# Refuses before anything changes. kapell status exits with 3 if no cluster runs.
check_role() {
  [ -d /run/systemd/system ] || fail "this machine does not run systemd" "install with the word program, then run kapell up or kapell join"
  ! systemctl -q is-enabled "$other" 2>/dev/null ||
    fail "this machine has another role: the service $other is enabled" "to upgrade it, install with the word program"
  if command -v kapell >/dev/null && ! systemctl -q is-enabled "$unit" 2>/dev/null && ! systemctl -q is-active "$unit"; then
    code=0; kapell status >/dev/null 2>&1 || code=$?
    [ $code -eq 3 ] || fail "kapell runs outside its service, or its settings are wrong" "see kapell status; kapell down stops it"
  fi
}

start_service() {
  if [ "${1:-}" = join ] && systemctl -q is-enabled "$unit"; then
    say "this machine is in a cluster already, so the invitation is not used"
  elif [ "${1:-}" = join ]; then
    /usr/bin/kapell "$@" --detach --install=false </dev/null
    /usr/bin/kapell down --now # containerd must not stay in the session of this script
  fi
  /usr/bin/kapell config >/dev/null
  if ! systemctl -q enable --now "$unit" || ! systemctl -q is-active "$unit"; then
    journalctl -u "$unit" -n 15 --no-pager >&2
    fail "the service $unit did not start" "fix the error above, and run this again"
  fi
  say "the service $unit runs, also after a reboot; next: kapell status"
}

main() {
  unset digest
  if [ "${1:-}" = --sha256 ] && [ $# -ge 2 ]; then digest=$2; shift 2; fi
  case ${1:--} in -h|--help) usage; exit 0;; -*|server|join|program) usage >&2; exit 2;; esac
  release=${1%/}; shift
  [ "${1:-} ${2:-}" != "kapell join" ] || shift
  case "$* " in
    " "|"server "|"join "*" --control-plane "*|"join "*" --control-plane=true "*) unit=kapell other=kapell-node;;
    "join "?*) unit=kapell-node other=kapell;;
    "program ") unit='';;
    *) usage >&2; exit 2;;
  esac
  case "$*" in *--data-dir*) fail "the service would not know this --data-dir" "put data-dir into /etc/kapell/config.yaml";; esac
  [ "$(id -u)" -eq 0 ] || fail "this needs root" "run it with sudo"
  command -v apt-get >/dev/null || fail "this machine has no apt-get" "unpack the release's archive for Linux, as docs/installing.md says"
  [ -z "$unit" ] || check_role

  umask 022
  work=$(mktemp -d); chmod 755 "$work" # apt reads it as its own user
  trap 'rm -f "$work"/*; rmdir "$work"' EXIT
  trap 'exit 130' INT TERM HUP
  fetch_package
  install_package
  version=$(/usr/bin/kapell version)
  say "$version is installed"
  [ -z "$unit" ] || start_service "$@"
}

{ main "$@"; }
