using System.Text.Json;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Builds the CRI configuration of a pod's sandbox.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kuberuntime generatePodSandboxConfig</remarks>
internal static class SandboxConfigs
{
    public static PodSandboxConfig For(Pod pod, uint attempt, KubeletOptions options, string cgroupParent, DNSConfig dns)
    {
        PodSandboxConfig config = new()
        {
            Metadata = new PodSandboxMetadata { Name = pod.Name, Namespace = pod.Namespace, Uid = pod.Uid, Attempt = attempt },
            LogDirectory = options.PodLogDir(pod.Namespace, pod.Name, pod.Uid), DnsConfig = dns,
            Hostname = pod.HostNetwork ? "" : Hostnames.ForKernel(pod, options),
            Linux = new LinuxPodSandboxConfig { CgroupParent = cgroupParent, SecurityContext = Security(pod) },
        };
        foreach ((string key, string value) in pod.Object.Labels)
        {
            config.Labels[key] = value;
        }

        foreach ((string key, string value) in pod.Object.Annotations)
        {
            config.Annotations[key] = value;
        }

        config.Labels[RuntimeLabels.PodName] = pod.Name;
        config.Labels[RuntimeLabels.PodNamespace] = pod.Namespace;
        config.Labels[RuntimeLabels.PodUid] = pod.Uid;
        if (!pod.IsStatic)
        {
            config.Annotations[RuntimeLabels.ConfigSource] = "api";
        }

        foreach (JsonElement sysctl in pod.Spec.Get("securityContext").Items("sysctls"))
        {
            config.Linux.Sysctls[sysctl.Text("name")] = sysctl.Text("value");
        }

        if (!pod.HostNetwork)
        {
            config.PortMappings.AddRange(PortMappings(pod));
        }

        return config;
    }

    public static NamespaceOption Namespaces(Pod pod, string targetContainerId = "") => new()
    {
        Network = pod.HostNetwork ? NamespaceMode.Node : NamespaceMode.Pod,
        Ipc = pod.Spec.Bool("hostIPC") ? NamespaceMode.Node : NamespaceMode.Pod,
        Pid = pod.Spec.Bool("hostPID") ? NamespaceMode.Node
            : pod.ShareProcessNamespace ? NamespaceMode.Pod
            : targetContainerId.Length > 0 ? NamespaceMode.Target
            : NamespaceMode.Container,
        TargetId = targetContainerId,
    };

    private static LinuxSandboxSecurityContext Security(Pod pod)
    {
        JsonElement context = pod.Spec.Get("securityContext");
        LinuxSandboxSecurityContext result = new()
        {
            NamespaceOptions = Namespaces(pod), Privileged = pod.AllContainers.Any(c => c.SecurityContext.Bool("privileged")),
            Seccomp = new SecurityProfile { ProfileType = SecurityProfile.Types.ProfileType.RuntimeDefault },
        };
        if (context.Has("runAsUser"))
        {
            result.RunAsUser = new Int64Value { Value = context.Long("runAsUser") };
            if (context.Has("runAsGroup"))
            {
                result.RunAsGroup = new Int64Value { Value = context.Long("runAsGroup") };
            }
        }

        result.SupplementalGroups.AddRange(SecuritySettings.SupplementalGroups(pod));
        result.SupplementalGroupsPolicy = SecuritySettings.GroupsPolicy(pod);
        result.SelinuxOptions = SecuritySettings.SeLinux(context);
        return result;
    }

    private static IEnumerable<PortMapping> PortMappings(Pod pod) =>
        from container in pod.InitContainers.Concat(pod.Containers)
        from port in container.Json.Items("ports")
        where port.Long("hostPort") > 0
        select new PortMapping
        {
            HostPort = (int)port.Long("hostPort"), ContainerPort = (int)port.Long("containerPort"), HostIp = port.Text("hostIP"),
            Protocol = port.Text("protocol") switch { "UDP" => Protocol.Udp, "SCTP" => Protocol.Sctp, _ => Protocol.Tcp },
        };
}
