using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>Carries a machine's failing duties on its Node to <c>kapell status</c> on any server, where an owner looks.</summary>
/// <param name="isReported">Chooses the duties by their names.</param>
internal sealed class NodeFaults(MachineRole role, Func<string, bool> isReported)
{
    private const string Annotation = "kapell.io/fault", DutyName = "report";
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

    /// <param name="isNeeded">False while no other machine would read the report.</param>
    public Duty AsDuty(Func<bool> isNeeded) =>
        new(DutyName, "FaultsNotReported", MachineRole.Period, stopping => isNeeded() ? PublishAsync(stopping) : Task.CompletedTask);

    private static string Shorten(string text) => string.Concat(text.EnumerateRunes().Take(TextMax));

    private async Task PublishAsync(CancellationToken stopping)
    {
        KubeObject? node;
        try
        {
            node = await role.Api.UseAsync(api => api.FindAsync(Resources.Nodes, new ObjectKey("", role.Options.NodeName), stopping));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            _failingSince = null; // Status finds by itself that the cluster does not answer.
            return;
        }

        string? text = Describe();
        if (node is not null && text != node.Annotations.GetValueOrDefault(Annotation))
        {
            using KubeClient client = role.Connect();
            await client.AnnotateAsync(Resources.Nodes, node.Key, Annotation, text, stopping);
        }
    }

    /// <returns>Null if no fault has lasted.</returns>
    private string? Describe()
    {
        string[] faults = [.. Duties.FaultsOf(role.Layout).Where(fault => fault.Key != DutyName && isReported(fault.Key))
            .Select(static fault => $"{fault.Key}: {fault.Value.Why}").Order(StringComparer.Ordinal)];
        _failingSince = faults.Length == 0 ? null : _failingSince ?? role.Time.GetTimestamp();
        return _failingSince is { } since && role.Time.GetElapsedTime(since) >= SettlesWithin ? Shorten(string.Join("; ", faults)) : null;
    }
}
