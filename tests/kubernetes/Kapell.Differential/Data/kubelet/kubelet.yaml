apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
resolvConf: /run/node/resolv.conf
podLogsDir: /var/log/pods
volumePluginDir: /run/node/volume-plugins
failSwapOn: false
failCgroupV1: false
protectKernelDefaults: true
makeIPTablesUtilChains: false
oomScoreAdj: 0
# The host's disk may be nearly full.
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
