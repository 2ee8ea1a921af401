#!/bin/sh
# agent.sh: reports what a privileged agent sees of its own pod on the node, in container.sh's format.
tab=$(printf '\t')
survey() {
  cd /kubelet || exit
  find . -maxdepth 1 -type d -exec stat -c "node folder %n$tab%F" {} +
  find device-plugins pod-resources -type s -exec stat -c "node socket %n$tab%F" {} +
  cd "pods/$POD_UID" || exit
  find . -maxdepth 1 -exec stat -c "pod file %n$tab%F" {} +
  find volumes volume-subpaths -mindepth 2 -maxdepth 3 -exec stat -c "pod file %n$tab%F %a %u:%g" {} +
  awk -v pod="$PWD/" 'index($5, pod) == 1 { print "pod mount " substr($5, length(pod) + 1) "\t" $(NF - 2) }' /proc/self/mountinfo
  for link in /logs/containers/"$(hostname)"_*; do printf 'log link %s\t%s\n' "$link" "$(readlink "$link")"; done
  awk -F: '$2 != "" { print "cgroup " $2 "\t" $3 }' /proc/self/cgroup
}

touch /claim/kept
# Upstream links the log after the container has started.
for _ in $(seq 150); do ls /logs/containers/"$(hostname)"_* >/dev/null 2>&1 && break; sleep 0.2; done
survey >/out/node.report
