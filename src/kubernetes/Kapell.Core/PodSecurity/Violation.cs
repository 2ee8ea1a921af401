namespace Kapell.Core.PodSecurity;

/// <summary>A pod's violation of one Pod Security check.</summary>
/// <param name="Reason">A short description, such as <c>host namespaces</c>.</param>
/// <param name="Detail">The offending part of the pod, such as <c>hostNetwork=true</c>.</param>
public sealed record Violation(string Reason, string Detail)
{
    /// <summary>Joins violations into one message: <c>reason (detail), ...</c>.</summary>
    public static string Describe(IEnumerable<Violation> all) => string.Join(", ", all.Select(v => $"{v.Reason} ({v.Detail})"));
}
