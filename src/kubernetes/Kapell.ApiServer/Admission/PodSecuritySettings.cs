using System.Text.Json.Nodes;
using Kapell.Core.PodSecurity;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Admission;

/// <summary>The Pod Security defaults for namespaces without labels, and the exemptions.</summary>
/// <remarks>Kubernetes: pod-security-admission/admission/api</remarks>
internal sealed class PodSecuritySettings
{
    public const string Name = "PodSecurity";
    private const string Group = "pod-security.admission.config.k8s.io/";

    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        defaults: {enforce: string, enforce-version: string, audit: string, audit-version: string, warn: string, warn-version: string}
        exemptions: {usernames: [string], namespaces: [string], runtimeClasses: [string]}
        """);

    private readonly string[] _users, _namespaces, _runtimeClasses;

    /// <param name="document">A PodSecurityConfiguration. Null: all defaults are privileged.</param>
    /// <exception cref="FormatException">A level, version or exemption is invalid.</exception>
    public PodSecuritySettings(SettingsDocument? document)
    {
        JsonObject? settings = document?.OfKind("PodSecurityConfiguration", Group + "v1", Group + "v1beta1", Group + "v1alpha1")
            .Read(Shape);
        List<FieldError> errors = [];
        JsonObject? defaults = settings.Object("defaults"), exemptions = settings.Object("exemptions");
        Defaults = new NamespacePolicy(Mode(defaults, "enforce", errors), Mode(defaults, "audit", errors), Mode(defaults, "warn", errors));
        _users = Exempt(exemptions, "usernames", static name => name.Length == 0 ? ["username must not be empty"] : [], errors);
        _namespaces = Exempt(exemptions, "namespaces", Names.IsDns1123Label, errors);
        _runtimeClasses = Exempt(exemptions, "runtimeClasses", Names.IsDns1123Subdomain, errors);
        document?.Demand(errors);
    }

    public NamespacePolicy Defaults { get; }

    /// <summary>The reason why a pod is exempt, as written to the audit annotation; empty if it is not exempt.</summary>
    public string ExemptionOf(string space, string user, string runtimeClass) =>
        _namespaces.Contains(space) ? "namespace" : _users.Contains(user) ? "user" : _runtimeClasses.Contains(runtimeClass) ? "runtimeClass"
            : "";

    private static string[] Exempt(JsonObject? exemptions, string field, Func<string, IEnumerable<string>> faults, List<FieldError> errors)
    {
        string[] names = [.. exemptions.Texts(field)];
        foreach ((int i, string name) in names.Index())
        {
            FieldPath at = FieldPath.New("exemptions", field).Index(i);
            errors.AddRange(Array.IndexOf(names, name) < i ? [FieldError.Duplicate(at, name)]
                : faults(name).Select(fault => FieldError.Invalid(at, name, fault)));
        }

        return names;
    }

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
