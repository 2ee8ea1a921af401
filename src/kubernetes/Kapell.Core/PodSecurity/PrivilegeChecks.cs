using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>Pod Security checks for container privileges: privileged mode, privilege escalation, procMount and capabilities.</summary>
internal static class PrivilegeChecks
{
    private static readonly string[] OrdinaryCapabilities =
    [
        "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP",
        "SETUID", "SYS_CHROOT",
    ];

    public static Violation? Privileged(PodShape pod)
    {
        List<string> bad = pod.Named(c => c.Get("securityContext").Bool("privileged"));
        return bad.Count == 0 ? null
            : new Violation("privileged", $"{Wording.Containers(bad)} must not set securityContext.privileged=true");
    }

    public static Violation? Escalation(PodShape pod)
    {
        List<string> bad = pod.Named(c => c.Get("securityContext").Bool("allowPrivilegeEscalation", absent: true));
        return bad.Count == 0 ? null : new Violation(
            "allowPrivilegeEscalation != false", $"{Wording.Containers(bad)} must set securityContext.allowPrivilegeEscalation=false");
    }

    public static Violation? ProcMount(PodShape pod)
    {
        static string Of(JsonElement container) => container.Get("securityContext").Text("procMount");
        List<string> bad = pod.Named(c => Of(c) is not ("" or "Default"));
        return bad.Count == 0 ? null : new Violation("procMount", $"{Wording.Containers(bad)} must not set securityContext.procMount to "
            + Wording.QuotedSet(pod.Containers.Select(Of).Where(m => m is not ("" or "Default"))));
    }

    public static Violation? AddedCapabilities(PodShape pod) =>
        Added(pod, OrdinaryCapabilities) is { } added ? new Violation("non-default capabilities", added) : null;

    /// <summary>The restricted level's check: containers must drop ALL capabilities and may add only NET_BIND_SERVICE.</summary>
    public static Violation? KeptCapabilities(PodShape pod)
    {
        List<string> keeping = pod.Named(c => !Capabilities(c, "drop").Contains("ALL"));
        string?[] details =
        [
            keeping.Count == 0 ? null : $"{Wording.Containers(keeping)} must set securityContext.capabilities.drop=[\"ALL\"]",
            Added(pod, ["NET_BIND_SERVICE"]),
        ];
        return details.All(d => d is null) ? null : new Violation("unrestricted capabilities", string.Join("; ", details.OfType<string>()));
    }

    private static string? Added(PodShape pod, string[] allowed)
    {
        List<string> bad = pod.Named(c => Capabilities(c, "add").Except(allowed).Any());
        return bad.Count == 0 ? null : $"{Wording.Containers(bad)} must not include "
            + $"{Wording.QuotedSet(pod.Containers.SelectMany(c => Capabilities(c, "add")).Except(allowed))} in "
            + $"securityContext.capabilities.add";
    }

    private static IEnumerable<string> Capabilities(JsonElement container, string list) =>
        container.Get("securityContext", "capabilities").Items(list).Select(c => c.ValueKind == JsonValueKind.String ? c.GetString()! : "");
}
