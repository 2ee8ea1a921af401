using Kapell.Base;
using Kapell.Client;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Carries a worker's failing duties on its Node to <c>kapell status</c> on the servers, where an owner looks.</summary>
internal sealed class WorkerFaults(TimeProvider time)
{
    public const string Annotation = "kapell.io/fault";

    private const int TextMax = 1000;

    /// <summary>A duty that has failed for want of the cluster succeeds within this time after its return.</summary>
    private static readonly TimeSpan SettlesWithin = TimeSpan.FromSeconds(20);
    private long? _failingSince;

    /// <summary>The report of a node that is not Ready may be old, and that node is named anyway.</summary>
    public static IEnumerable<ProblemException> Among(IEnumerable<KubeObject> nodes) =>
        from node in nodes
        where node.Annotations.ContainsKey(Annotation) && node.Condition("Ready").Text("status") == "True"
        select new ProblemException(VisibleText.Line($"{node.Name} reports {Shorten(node.Annotations[Annotation])}"),
            "kapell status, on that machine, names the next step");

    /// <param name="faults">The worker's faults, by their duty's name.</param>
    /// <returns>The value that the annotation must have; null for none.</returns>
    public string? Describe(IReadOnlyDictionary<string, ProblemException> faults)
    {
        _failingSince = faults.Count == 0 ? null : _failingSince ?? time.GetTimestamp();
        return _failingSince is { } since && time.GetElapsedTime(since) >= SettlesWithin
            ? Shorten(string.Join("; ", faults.Select(static fault => $"{fault.Key}: {fault.Value.Why}").Order(StringComparer.Ordinal)))
            : null;
    }

    /// <summary>Counts the faults' time anew, because they may come from a cluster that is away.</summary>
    public void Forget() => _failingSince = null;

    public async Task PublishAsync(
        KubeClient own, KubeObject node, IReadOnlyDictionary<string, ProblemException> faults, CancellationToken stopping)
    {
        string? text = Describe(faults);
        if (text != node.Annotations.GetValueOrDefault(Annotation))
        {
            await own.AnnotateAsync(Resources.Nodes, node.Key, Annotation, text, stopping);
        }
    }

    private static string Shorten(string text) => string.Concat(text.EnumerateRunes().Take(TextMax));
}
