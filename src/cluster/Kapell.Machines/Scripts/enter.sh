#!/bin/sh
# Runs a command in a machine. Arguments: the PID of the machine's init, then the command. Variable: CGROUPS.
for group in $CGROUPS; do [ ! -d "$group/init" ] || group=$group/init; echo 0 >"$group/cgroup.procs"; done
init=$1; shift
unset SUDO_USER # kapell up would put this machine's kubeconfig into that user's home
unset KAPELL_ROOTLESS KAPELL_CGROUP KAPELL_NODE_OF # they describe the caller's place
unset TMPDIR XDG_RUNTIME_DIR # the machine lacks these folders, in which containerd would prepare each exec
exec nsenter --target "$init" --mount --uts --ipc --net --pid --cgroup -- "$@"
