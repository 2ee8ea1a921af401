namespace Kapell.Core.PodSecurity;

/// <summary>The Pod Security Standards: what each level forbids, for every version since 1.0.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/pod-security-admission/policy</remarks>
public static class SecurityStandards
{
    /// <summary>The newest policy version that is implemented. Later versions are evaluated as this one.</summary>
    private const int NewestMinor = 37;

    // The checks are in the order of upstream's messages: baseline first, and by name within each level.
    private static readonly SecurityCheck[] All =
    [
        new("appArmorProfile", SecurityLevel.Baseline, [(0, ProfileChecks.AppArmor)]),
        new("capabilities_baseline", SecurityLevel.Baseline, [(0, PrivilegeChecks.AddedCapabilities)]),
        new("hostNamespaces", SecurityLevel.Baseline, [(0, HostChecks.Namespaces)]),
        new("hostPathVolumes", SecurityLevel.Baseline, [(0, HostChecks.Paths)]),
        new("hostPorts", SecurityLevel.Baseline, [(0, HostChecks.Ports)]),
        new("hostProbesAndHostLifecycle", SecurityLevel.Baseline, [(34, HostChecks.Probes)]),
        new("privileged", SecurityLevel.Baseline, [(0, PrivilegeChecks.Privileged)]),
        new("procMount", SecurityLevel.Baseline, [(0, PrivilegeChecks.ProcMount), (35, UnlessOwnUsers(PrivilegeChecks.ProcMount))]),
        new("seLinuxOptions", SecurityLevel.Baseline, [(0, p => ProfileChecks.SELinux(p, 0)), (31, p => ProfileChecks.SELinux(p, 31))]),
        new("seccompProfile_baseline", SecurityLevel.Baseline, [(0, ProfileChecks.SeccompAnnotations), (19, ProfileChecks.Seccomp)]),
        new("sysctls", SecurityLevel.Baseline,
            [(0, p => HostChecks.Sysctls(p, 0)), (27, p => HostChecks.Sysctls(p, 27)), (29, p => HostChecks.Sysctls(p, 29)),
                (32, p => HostChecks.Sysctls(p, 32)), (37, p => HostChecks.Sysctls(p, 37))]),
        new("windowsHostProcess", SecurityLevel.Baseline, [(0, HostChecks.WindowsProcesses)]),
        new("allowPrivilegeEscalation", SecurityLevel.Restricted,
            [(8, PrivilegeChecks.Escalation), (25, UnlessWindows(PrivilegeChecks.Escalation))]),
        new("capabilities_restricted", SecurityLevel.Restricted,
            [(22, PrivilegeChecks.KeptCapabilities), (25, UnlessWindows(PrivilegeChecks.KeptCapabilities))], "capabilities_baseline"),
        new("procMount_restricted", SecurityLevel.Restricted, [(35, PrivilegeChecks.ProcMount)], "procMount"),
        new("restrictedVolumes", SecurityLevel.Restricted, [(0, VolumeChecks.Types)], "hostPathVolumes"),
        new("runAsNonRoot", SecurityLevel.Restricted, [(0, UserChecks.NonRoot), (35, UnlessOwnUsers(UserChecks.NonRoot))]),
        new("runAsUser", SecurityLevel.Restricted, [(23, UserChecks.Root), (35, UnlessOwnUsers(UserChecks.Root))]),
        new("seccompProfile_restricted", SecurityLevel.Restricted,
            [(19, ProfileChecks.SeccompRequired), (25, UnlessWindows(ProfileChecks.SeccompRequired))], "seccompProfile_baseline"),
    ];

    /// <summary>Returns the pod's violations of the level; empty if the pod complies.</summary>
    public static IReadOnlyList<Violation> Violations(LevelVersion level, PodShape pod)
    {
        int minor = Math.Min(level.Minor, NewestMinor);
        SecurityCheck[] asked = [.. All.Where(c => c.Level <= level.Level && c.At(minor) is not null)];
        HashSet<string?> replaced = [.. asked.Select(c => c.Replaces)];
        return [.. asked.Where(c => !replaced.Contains(c.Name)).Select(c => c.At(minor)!(pod)).OfType<Violation>()];
    }

    private static Look UnlessWindows(Look look) => pod => pod.IsWindows ? null : look(pod);

    private static Look UnlessOwnUsers(Look look) => pod => pod.HasOwnUsers ? null : look(pod);
}
