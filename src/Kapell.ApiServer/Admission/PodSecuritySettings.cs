using System.Text.Json.Nodes;
using Kapell.Core.PodSecurity;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>The Pod Security defaults for namespaces without labels, and the exemptions.</summary>
/// <remarks>Kubernetes: pod-security-admission/admission/api</remarks>
internal sealed class PodSecuritySettings
{
    public const string Name = "PodSecurity";
    private readonly string[] _users, _namespaces, _runtimeClasses;

    /// <param name="settings">A PodSecurityConfiguration. Null: all defaults are privileged.</param>
    /// <exception cref="FormatException">A level or version is invalid.</exception>
    public PodSecuritySettings(JsonObject? settings)
    {
        List<FieldError> errors = [];
        JsonObject? defaults = settings.Object("defaults");
        Defaults = new NamespacePolicy(Mode(defaults, "enforce", errors), Mode(defaults, "audit", errors), Mode(defaults, "warn", errors));
        AdmissionSettings.Demand(Name, errors);
        string[] Texts(string field) =>
            [.. (settings.Object("exemptions").Array(field) ?? []).Select(static t => t.AsText()).OfType<string>()];
        (_users, _namespaces, _runtimeClasses) = (Texts("usernames"), Texts("namespaces"), Texts("runtimeClasses"));
    }

    public NamespacePolicy Defaults { get; }

    /// <summary>The reason why a pod is exempt, as written to the audit annotation; empty if it is not exempt.</summary>
    public string ExemptionOf(string space, string user, string runtimeClass) =>
        _namespaces.Contains(space) ? "namespace" : _users.Contains(user) ? "user" : _runtimeClasses.Contains(runtimeClass) ? "runtimeClass"
            : "";

    private static LevelVersion Mode(JsonObject? defaults, string mode, List<FieldError> errors)
    {
        FieldPath path = FieldPath.New("defaults");
        SecurityLevel level = SecurityLevel.Privileged;
        int minor = LevelVersion.Latest;
        if (defaults.Text(mode) is { Length: > 0 } text && !LevelVersion.TryParseLevel(text, out level))
        {
            errors.Add(FieldError.Invalid(path.Child(mode), text, "must be one of privileged, baseline, restricted"));
        }

        if (defaults.Text(mode + "-version") is { Length: > 0 } version && !LevelVersion.TryParseVersion(version, out minor))
        {
            errors.Add(FieldError.Invalid(path.Child(mode + "-version"), version, "must be \"latest\" or \"v1.x\""));
        }

        return new LevelVersion(level, minor);
    }
}
