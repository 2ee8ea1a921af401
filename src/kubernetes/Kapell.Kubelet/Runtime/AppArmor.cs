using System.Text.Json;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Resolves the AppArmor profiles of containers.</summary>
/// <remarks>Kubernetes: pkg/security/apparmor</remarks>
internal static class AppArmor
{
    private const string Annotation = "container.apparmor.security.beta.kubernetes.io/";

    /// <summary>Whether AppArmor is enabled in this machine's kernel.</summary>
    public static bool IsOn() =>
        File.Exists("/sys/module/apparmor/parameters/enabled")
            && File.ReadAllText("/sys/module/apparmor/parameters/enabled").StartsWith('Y');

    /// <summary>
    /// The profile from the container's securityContext, the legacy annotation, or the pod's securityContext, in that order. Null leaves
    /// the choice to the runtime.
    /// </summary>
    public static SecurityProfile? Of(Pod pod, ContainerSpec spec)
    {
        JsonElement own = spec.SecurityContext.Get("appArmorProfile");
        if (own.ValueKind == JsonValueKind.Object)
        {
            return Profile(own.Text("type"), own.Text("localhostProfile"));
        }

        if (pod.Object.Annotations.TryGetValue(Annotation + spec.Name, out string? old))
        {
            const string Local = "localhost/";
            return old.StartsWith(Local, StringComparison.Ordinal) ? Profile("Localhost", old[Local.Length..])
                : Profile(old == "unconfined" ? "Unconfined" : "RuntimeDefault", "");
        }

        JsonElement all = pod.Spec.Get("securityContext").Get("appArmorProfile");
        return all.ValueKind == JsonValueKind.Object ? Profile(all.Text("type"), all.Text("localhostProfile")) : null;
    }

    /// <summary>Whether any of the pod's containers needs a profile other than Unconfined.</summary>
    public static bool IsRequired(Pod pod) =>
        pod.InitContainers.Concat(pod.Containers).Any(c => Of(pod, c) is { ProfileType: not SecurityProfile.Types.ProfileType.Unconfined });

    private static SecurityProfile Profile(string type, string name) => type switch
    {
        "Localhost" => new SecurityProfile { ProfileType = SecurityProfile.Types.ProfileType.Localhost, LocalhostRef = name },
        "Unconfined" => new SecurityProfile { ProfileType = SecurityProfile.Types.ProfileType.Unconfined },
        _ => new SecurityProfile { ProfileType = SecurityProfile.Types.ProfileType.RuntimeDefault },
    };
}
