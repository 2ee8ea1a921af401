namespace Kapell.Core.PodSecurity;

/// <summary>The Pod Security levels, from least to most restrictive.</summary>
/// <remarks>See https://kubernetes.io/docs/concepts/security/pod-security-standards.</remarks>
public enum SecurityLevel
{
    /// <summary>No restrictions.</summary>
    Privileged,

    /// <summary>Forbids known privilege escalations.</summary>
    Baseline,

    /// <summary>Baseline plus hardening, such as running as non-root and dropping all capabilities.</summary>
    Restricted,
}
