using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Computes a pod's hostname and FQDN.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kubelet_pods.go GeneratePodHostNameAndDomain, pkg/kubelet/util GetNodenameForKernel</remarks>
internal static class Hostnames
{
    private const int LabelCharsMax = 63;
    private const int KernelCharsMax = 64;

    /// <summary>The hostname to set in the pod's UTS namespace.</summary>
    /// <exception cref="StartException">setHostnameAsFQDN is set and the FQDN exceeds the kernel's limit of 64 characters.</exception>
    public static string ForKernel(Pod pod, KubeletOptions options)
    {
        string full = Full(pod, options);
        if (!pod.Spec.Bool("setHostnameAsFQDN") || full.Length == 0)
        {
            return Short(pod);
        }

        return full.Length <= KernelCharsMax ? full : throw new StartException(
            "CreatePodSandboxError",
            $"failed to construct FQDN from pod hostname and cluster domain, FQDN {full} is too long ({KernelCharsMax} characters is the "
                + $"max, {full.Length} characters requested)");
    }

    public static string Short(Pod pod)
    {
        if (pod.Spec.Text("hostnameOverride") is { Length: > 0 } given)
        {
            return given;
        }

        string name = pod.Spec.Text("hostname") is { Length: > 0 } hostname ? hostname : pod.Name;
        return name.Length <= LabelCharsMax ? name : name[..LabelCharsMax].TrimEnd('-', '.');
    }

    /// <summary>The pod's FQDN in the cluster's DNS; empty without spec.subdomain.</summary>
    public static string Full(Pod pod, KubeletOptions options) =>
        pod.Spec.Text("subdomain") is { Length: > 0 } subdomain && pod.Spec.Text("hostnameOverride").Length == 0
            ? $"{Short(pod)}.{subdomain}.{pod.Namespace}.svc.{options.ClusterDomain}"
            : "";
}
