apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
timeouts: { controlPlaneComponentHealthCheck: 2m, kubeletHealthCheck: 1m, tlsBootstrap: 2m }
nodeRegistration:
  ignorePreflightErrors: [SystemVerification] # this check needs the kernel's configuration file
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: "@VERSION@"
imageRepository: "@REPOSITORY@"
controlPlaneEndpoint: "@ADDRESS@:6443"
etcd: { local: { imageTag: "@ETCD@" } }
networking: { podSubnet: 10.244.0.0/16 }
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs # no systemd runs on these machines
failSwapOn: false
# Upstream's controller manager and scheduler exit when their API server is down, and the default back-off would last minutes.
featureGates: { KubeletCrashLoopBackOffMax: true }
crashLoopBackOff: { maxContainerRestartPeriod: 5s }
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
conntrack: { maxPerCore: 0 } # the conntrack table's size is a global kernel setting
