using Kapell.Base;

namespace Kapell.Core.PodSecurity;

/// <summary>Formats lists for violation messages as upstream does.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/pod-security-admission/policy/helpers.go</remarks>
internal static class Wording
{
    public static string Quoted(IEnumerable<string> items) => "\"" + string.Join("\", \"", items) + "\"";

    /// <summary>Quotes the items, sorted and without duplicates.</summary>
    public static string QuotedSet(IEnumerable<string> items) =>
        Quoted(items.Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal));

    public static string Containers(IReadOnlyCollection<string> names) => CountedNoun.Form(names.Count, "container") + " " + Quoted(names);

    /// <summary>Names the parts of a pod that set a forbidden value: <c>pod and containers "a", "b"</c>.</summary>
    public static string Setters(bool pod, IReadOnlyCollection<string> containers) =>
        string.Join(" and ", new[] { pod ? "pod" : "", containers.Count > 0 ? Containers(containers) : "" }.Where(s => s.Length > 0));
}
