#!/bin/sh
# container.sh ACTION NAME ...: the program of each generated container, of its hooks and of its probes.
# It writes lines of "key<TAB>value" to /out/NAME.report. Other files in /out mark how far each container has come.
action=$1 name=$2
shift 2
umask 0

say() { printf '%s\t%s\n' "$1" "$2" >>"/out/$name.report"; }
await() { until [ -e "/out/$1" ]; do sleep 0.2; done; }

describe() {
  printf 'arguments\t%s\ndirectory\t%s\nhostname\t%s\n' "$(printf '[%s]' "$@")" "$PWD" "$(hostname)"
  tr '\n\0' '~\n' </proc/$$/environ | sed 's/^/env /; s/=/\t/'
  grep -E '^(Uid|Gid|Groups|Cap...|NoNewPrivs|Seccomp):' /proc/$$/status
  printf 'init\t%s\nstdin\t%s\n' "$(cat /proc/1/comm)" "$(readlink /proc/$$/fd/0 | tr -d 0-9)"
  printf 'hosts\t%s\n' "$(tr '\n' '~' </etc/hosts)"
  # Upstream writes the options in random order.
  awk '$1 == "options" { for (i = 2; i <= NF; i++) print "resolver option " $i "\tset"; next } { print "resolver " NR "\t" $0 }' /etc/resolv.conf
  awk '$5 !~ "^/cgroups" { print "mount " $5 "\t" $6, $(NF - 2), ($7 ~ /^master/ ? "slave" : "") }' /proc/$$/mountinfo
  awk '$2 ~ "^/v/memory" { print "options " $2 "\t" $4 }' /proc/mounts
  kind=limit
  [ ! -e /out/mesh.runs ] || kind="limit with mesh"
  for limit in cpu/cpu.shares cpu/cpu.cfs_quota_us memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes pids/pids.max; do
    pods=/cgroups/${limit%/*}/kubepods
    grep -s . "/sys/fs/cgroup/$limit" "$pods/pod$POD_UID/${limit#*/}" "$pods"/*/"pod$POD_UID/${limit#*/}"
  done | sed "s/^/$kind /; s/:/\t/"
  grep . /proc/self/oom_score_adj /proc/sys/kernel/shm_rmid_forced /proc/sys/net/ipv4/tcp_fin_timeout | tr : '\t'
  find /v /etc/hosts /dev/termination-log -exec stat -c "file %n$(printf '\t')%A %u:%g %N" {} +
  find /v -type f -name annotations -exec awk '{ sub("=", "\t"); print "annotation " $0 }' {} +
  find /v -type f ! -name token ! -name annotations |
    while read -r file; do printf 'content %s\t%s\n' "$file" "$(tr '\n' '~' <"$file")"; done
}

on_term() {
  say signal TERM
  [ -z "$IGNORE_TERM" ] || return
  # A sidecar's preStop hook must not wait for the main containers.
  if [ -n "$AWAIT_HOOK" ]; then
    timeout 20 sh "$0" await "$AWAIT_HOOK.preStop"
    say "saw the hook of $AWAIT_HOOK" $?
  fi
  # A sidecar gets its signal after the containers that follow it have ended, unless the grace period runs out.
  case $name in mesh | logs) [ -e /out/stubborn ] || say "ended before" "$(echo /out/*.ended)";; esac
  touch "/out/$name.ended"
  exit "${TERM_EXIT:-0}"
}

# run SIDECARS ARGUMENT...: only a container's first run obeys EXIT, so that no pod stays in a crash loop.
run() {
  trap on_term TERM
  for sidecar in $1; do await "$sidecar.stays"; done
  shift
  printf x >>"/out/$name.runs"
  describe "$@" >>"/out/$name.report" 2>/dev/null
  [ -z "$SURVEY" ] || sh "$SURVEY"
  [ -z "$IGNORE_TERM" ] || touch /out/stubborn
  [ -z "$MESSAGE_LINES" ] || seq "$MESSAGE_LINES" >"${MESSAGE_FILE:-/dev/termination-log}"
  [ -z "$LOG_LINES" ] || seq "$LOG_LINES" | sed "s/^/$LOG_PREFIX/"
  [ -z "$AWAIT_POST_START" ] || { await "$name.postStart"; sleep 2; }
  [ -z "$EXIT" ] || [ "$(cat "/out/$name.runs")" != x ] || exit "$EXIT"
  [ "$name" != setup ] || exit 0
  [ -z "$HTTP_PORT" ] || nc -ll -p "$HTTP_PORT" -e sh "$0" http "$name" &
  cp "/out/$name.runs" "/out/$name.stays"
  while :; do sleep 1000 & wait $!; done
}

answer_http() {
  read -r _ path _
  while read -r header value && [ -n "$value" ]; do say "request $path $header" "${value%%/1.*}"; done
  printf 'HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n'
}

case $action in
  run) run "$@";;
  await) await "$name";;
  http) answer_http;;
  postStart | preStop) say "$action" "$*"; touch "/out/$name.$action";;
  readiness | startup) [ -e "/out/$name.stays" ] && say "$action" "$*";;
  liveness) [ ! -e "/out/$name.stays" ] || [ "$(cat "/out/$name.runs")" != x ];;
  fail) await "$name.stays"; exit 1;;
esac
