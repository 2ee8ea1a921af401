using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>The Pod Security levels of a namespace for the modes enforce, audit and warn, as its labels set them.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/pod-security-admission/api/helpers.go</remarks>
public readonly record struct NamespacePolicy(LevelVersion Enforce, LevelVersion Audit, LevelVersion Warn)
{
    private const string Prefix = "pod-security.kubernetes.io/";

    /// <summary>True if all three modes are privileged, so no pod needs to be checked.</summary>
    public bool IsPrivileged =>
        Enforce.Level == SecurityLevel.Privileged && Audit.Level == SecurityLevel.Privileged && Warn.Level == SecurityLevel.Privileged;

    /// <summary>
    /// Reads the policy from a namespace's labels. An invalid value is added to <c>errors</c>; an invalid enforce level is treated as
    /// restricted.
    /// </summary>
    /// <param name="defaults">The policy for modes without a label.</param>
    public static NamespacePolicy Of(IReadOnlyDictionary<string, string> labels, NamespacePolicy defaults, List<FieldError> errors)
    {
        LevelVersion enforce = Mode(labels, "enforce", defaults.Enforce, SecurityLevel.Restricted, errors, out bool enforced);
        LevelVersion audit = Mode(labels, "audit", defaults.Audit, SecurityLevel.Privileged, errors, out _);
        LevelVersion warn = Mode(labels, "warn", defaults.Warn, SecurityLevel.Privileged, errors, out _);
        // The warn level defaults to the enforce level, so that users are warned about workloads whose pods would be rejected.
        if (!labels.ContainsKey(Prefix + "warn") && enforced && enforce.Level > warn.Level)
        {
            warn = new LevelVersion(enforce.Level, labels.ContainsKey(Prefix + "warn-version") ? warn.Minor : enforce.Minor);
        }

        return new NamespacePolicy(enforce, audit, warn);
    }

    private static LevelVersion Mode(
        IReadOnlyDictionary<string, string> labels, string mode, LevelVersion usual, SecurityLevel whenWrong, List<FieldError> errors,
        out bool given)
    {
        LevelVersion result = usual;
        given = labels.TryGetValue(Prefix + mode, out string? level);
        if (given)
        {
            if (LevelVersion.TryParseLevel(level!, out SecurityLevel parsed))
            {
                result = result with { Level = parsed };
            }
            else
            {
                given = false;
                result = result with { Level = whenWrong };
                errors.Add(FieldError.Invalid(Path(mode), level, "must be one of privileged, baseline, restricted"));
            }
        }

        string versionLabel = mode + "-version";
        if (labels.TryGetValue(Prefix + versionLabel, out string? version))
        {
            if (!LevelVersion.TryParseVersion(version, out int minor))
            {
                minor = LevelVersion.Latest;
                errors.Add(FieldError.Invalid(Path(versionLabel), version, "must be \"latest\" or \"v1.x\""));
            }

            result = result with { Minor = minor };
        }

        return result;
    }

    private static FieldPath Path(string label) => FieldPath.New("metadata", "labels").Key(Prefix + label);
}
