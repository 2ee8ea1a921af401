#!/bin/sh
# Runs a command in a leaf of its systemd scope: a cgroup that enables controllers for its children must hold no process itself.
KAPELL_CGROUP="/sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)"
export KAPELL_CGROUP
mkdir "$KAPELL_CGROUP/command" && echo 0 >"$KAPELL_CGROUP/command/cgroup.procs" && exec "$@"
