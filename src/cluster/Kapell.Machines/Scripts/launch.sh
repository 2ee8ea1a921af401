#!/bin/sh
# Runs a daemon in a session of its own. Arguments: its log, its PID file or "", "pipes" or "", and its command.
# The shell records its own id, so that no daemon runs unrecorded if its starter is killed.
[ -z "$2" ] || echo $$ >"$2" || exit
[ -z "$3" ] || exec 3<&0 4>&1
# A full disk may have no room for the log.
if true >>"$1"; then exec >>"$1"; else exec >/dev/null; fi
shift 3
exec setsid "$@" 2>&1 </dev/null
