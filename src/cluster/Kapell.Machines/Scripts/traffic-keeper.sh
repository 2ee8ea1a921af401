#!/bin/sh
# Runs a traffic process, and starts it again after a crash. Arguments: the program for the first start and for later ones, the table,
# the ready file, and the program's arguments. TrafficKeeper fills in the words between @ signs.
first=$1 again=$2 table=$3 ready=$4; shift 4
ulimit -n "$(ulimit -Hn)"
exec 9<"$first"
wanted() {
  [ -e "$table" ] && [ -d "${ready%/*}" ] || return 1
  grep -qs '"@READY_FIELD@":' "$ready"; [ $? != 1 ] || return 1
  [ "$again" -ef /proc/self/fd/9 ] || ! "$again" traffic --help 2>&1 </dev/null | grep -q '@UNKNOWN@'
}
{
  "$first" "$@" --replace
  case $? in 0|@START_FAILED@|126|127) exit;; esac
  while wanted; do "$again" "$@" && exit; sleep 0.2; done
} | while read -r _; do wanted || kill 0; done
