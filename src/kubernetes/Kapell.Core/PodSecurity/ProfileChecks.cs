using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>Pod Security checks for AppArmor, SELinux and seccomp.</summary>
internal static class ProfileChecks
{
    private const string AppArmorAnnotation = "container.apparmor.security.beta.kubernetes.io/";
    private const string SeccompPodAnnotation = "seccomp.security.alpha.kubernetes.io/pod";
    private const string SeccompContainerAnnotation = "container.seccomp.security.alpha.kubernetes.io/";
    private static readonly string[] SELinuxTypes = ["", "container_t", "container_init_t", "container_kvm_t"];

    public static Violation? AppArmor(PodShape pod)
    {
        string[] annotations =
        [
            .. pod.Metadata.TextMap("annotations")
                .Where(a => a.Key.StartsWith(AppArmorAnnotation, StringComparison.Ordinal) && a.Value is not ("" or "runtime/default")
                    && !a.Value.StartsWith("localhost/", StringComparison.Ordinal))
                .Select(a => $"{a.Key}=\"{a.Value}\"").Order(StringComparer.Ordinal),
        ];
        (string setters, string[] values) = Unconfined(pod, "appArmorProfile");
        values = [.. values, .. annotations];
        setters = string.Join(" and ",
            new[] { setters, annotations.Length == 0 ? "" : CountedNoun.Form(annotations.Length, "annotation") }.Where(s => s.Length > 0));
        return setters.Length == 0 ? null : new Violation(
            CountedNoun.Form(values.Length, "forbidden AppArmor profile"),
            $"{setters} must not set AppArmor profile type to {Wording.Quoted(values)}");
    }

    public static Violation? SELinux(PodShape pod, int minor)
    {
        bool BadType(JsonElement context) => context.Get("seLinuxOptions").Text("type") is var type && !SELinuxTypes.Contains(type)
            && !(minor >= 31 && type == "container_engine_t");
        static bool Has(JsonElement context, string field) => context.Get("seLinuxOptions").Text(field).Length > 0;
        bool Bad(JsonElement context) => BadType(context) || Has(context, "user") || Has(context, "role");
        string setters = Wording.Setters(Bad(pod.Context), pod.Named(c => Bad(c.Get("securityContext"))));
        if (setters.Length == 0)
        {
            return null;
        }

        JsonElement[] contexts = [pod.Context, .. pod.Containers.Select(c => c.Get("securityContext"))];
        string[] types = [.. contexts.Where(BadType).Select(c => c.Get("seLinuxOptions").Text("type")).Distinct()];
        string[] faults =
        [
            types.Length == 0 ? "" : $"{CountedNoun.Form(types.Length, "type")} {Wording.QuotedSet(types)}",
            contexts.Any(c => Has(c, "user")) ? "user may not be set" : "", contexts.Any(c => Has(c, "role")) ? "role may not be set" : "",
        ];
        return new Violation("seLinuxOptions",
            $"{setters} set forbidden securityContext.seLinuxOptions: {string.Join("; ", faults.Where(f => f.Length > 0))}");
    }

    /// <summary>Checks the seccomp annotations, which policy versions before 1.19 use instead of the seccompProfile field.</summary>
    public static Violation? SeccompAnnotations(PodShape pod)
    {
        IReadOnlyDictionary<string, string> annotations = pod.Metadata.TextMap("annotations");
        string[] bad =
        [
            .. pod.Containers.Select(c => SeccompContainerAnnotation + c.Text("name")).Append(SeccompPodAnnotation)
                .Where(a => annotations.TryGetValue(a, out string? value) && value is not ("runtime/default" or "docker/default")
                    && !value.StartsWith("localhost/", StringComparison.Ordinal))
                .Select(a => $"{a}=\"{annotations[a]}\"").Distinct().Order(StringComparer.Ordinal),
        ];
        return bad.Length == 0 ? null
            : new Violation("seccompProfile", $"forbidden {CountedNoun.Form(bad.Length, "annotation")} {string.Join(", ", bad)}");
    }

    public static Violation? Seccomp(PodShape pod)
    {
        (string setters, string[] values) = Unconfined(pod, "seccompProfile");
        return setters.Length == 0 ? null
            : new Violation("seccompProfile", $"{setters} must not set securityContext.seccompProfile.type to {Wording.Quoted(values)}");
    }

    public static Violation? SeccompRequired(PodShape pod)
    {
        if (Seccomp(pod) is { } bad)
        {
            return bad;
        }

        List<string> without = pod.Context.Has("seccompProfile") ? [] : pod.Named(c => !c.Get("securityContext").Has("seccompProfile"));
        return without.Count == 0 ? null : new Violation("seccompProfile",
            $"pod or {Wording.Containers(without)} must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"");
    }

    /// <summary>Finds profile types other than RuntimeDefault and Localhost, and the pod or containers that set them.</summary>
    private static (string Setters, string[] Values) Unconfined(PodShape pod, string field)
    {
        bool Bad(JsonElement context) => context.Has(field) && context.Get(field).Text("type") is not ("RuntimeDefault" or "Localhost");
        string setters = Wording.Setters(Bad(pod.Context), pod.Named(c => Bad(c.Get("securityContext"))));
        IEnumerable<JsonElement> contexts = pod.Containers.Select(c => c.Get("securityContext")).Append(pod.Context);
        return (setters, [.. contexts.Where(Bad).Select(c => c.Get(field).Text("type")).Distinct().Order(StringComparer.Ordinal)]);
    }
}
