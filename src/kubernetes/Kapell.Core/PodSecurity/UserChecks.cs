using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>Pod Security checks for runAsNonRoot and runAsUser.</summary>
internal static class UserChecks
{
    private const string NotNonRoot = "runAsNonRoot != true";

    public static Violation? NonRoot(PodShape pod)
    {
        static bool Refuses(JsonElement context) => context.Has("runAsNonRoot") && !context.Bool("runAsNonRoot");
        string setters = Wording.Setters(Refuses(pod.Context), pod.Named(c => Refuses(c.Get("securityContext"))));
        if (setters.Length > 0)
        {
            return new Violation(NotNonRoot, $"{setters} must not set securityContext.runAsNonRoot=false");
        }

        List<string> silent = pod.Context.Bool("runAsNonRoot") ? [] : pod.Named(c => !c.Get("securityContext").Has("runAsNonRoot"));
        return silent.Count == 0 ? null
            : new Violation(NotNonRoot, $"pod or {Wording.Containers(silent)} must set securityContext.runAsNonRoot=true");
    }

    public static Violation? Root(PodShape pod)
    {
        static bool IsRoot(JsonElement context) => context.Has("runAsUser") && context.Long("runAsUser") == 0;
        string setters = Wording.Setters(IsRoot(pod.Context), pod.Named(c => IsRoot(c.Get("securityContext"))));
        return setters.Length == 0 ? null : new Violation("runAsUser=0", $"{setters} must not set runAsUser=0");
    }
}
