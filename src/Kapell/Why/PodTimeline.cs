using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Cli.Why;

/// <summary>Formats a pod's timeline for <c>kapell why</c>, from the pod, its events and the scheduler's verdicts. Does no I/O.</summary>
internal static class PodTimeline
{
    private const int NodesShown = 10;
    private const int EventsShown = 5;

    public static IEnumerable<string> Tell(KubeObject pod, IReadOnlyList<KubeObject> events, IReadOnlyList<NodeVerdict> nodes)
    {
        yield return Step(pod.Metadata.Text("creationTimestamp"), "created" + (OwnerOf(pod) is { } owner ? " by " + owner : ""));
        foreach (string line in Placement(pod, nodes))
        {
            yield return line;
        }

        foreach (string line in (string[])[.. Containers(pod, "initContainerStatuses", "init container"),
            .. Containers(pod, "containerStatuses", "container")])
        {
            yield return line;
        }

        if (Condition(pod, "Ready") is { ValueKind: JsonValueKind.Object } ready && ready.Text("status") == "True")
        {
            yield return Step(ready.Text("lastTransitionTime"), "ready: services send it requests");
        }

        if (pod.IsDeleting)
        {
            string[] finalizers = [.. pod.Metadata.Items("finalizers").Select(static f => f.GetString() ?? "")];
            yield return Step(pod.Metadata.Text("deletionTimestamp"),
                "is due to be deleted" + (finalizers.Length > 0 ? ", but waits for the finalizers " + string.Join(", ", finalizers) : ""));
        }

        KubeObject[] warnings = [.. events.Where(static e => e.Root.Text("type") == "Warning").OrderBy(LastSeen, StringComparer.Ordinal)
            .TakeLast(EventsShown)];
        foreach (KubeObject warning in warnings)
        {
            long count = Math.Max(1, warning.Root.Long("count", warning.Root.Get("series").Long("count")));
            yield return Step(LastSeen(warning),
                $"{warning.Root.Text("reason")}{(count > 1 ? $" ({count} times)" : "")}: {warning.Root.Text("message")}");
        }
    }

    /// <summary>Lists the scheduler's verdict on each node.</summary>
    public static IEnumerable<string> Nodes(IReadOnlyList<NodeVerdict> nodes, string indent)
    {
        foreach (NodeVerdict verdict in nodes.Take(NodesShown))
        {
            yield return verdict.IsFit
                ? $"{indent}{verdict.Node}: fits, {verdict.Total} points "
                    + $"({string.Join(", ", verdict.Scores.Select(static s => $"{s.Plugin} {s.Points}"))})"
                : $"{indent}{verdict.Node}: refused by {verdict.Filter}: {string.Join(", ", verdict.Reasons)}";
        }

        if (nodes.Count > NodesShown)
        {
            IEnumerable<string> others = nodes.Skip(NodesShown).GroupBy(static n => n.IsFit ? "fit" : n.Reasons[0])
                .Select(static g => $"{g.Count()} {g.Key}");
            yield return $"{indent}and {nodes.Count - NodesShown} more: {string.Join(", ", others)}";
        }
    }

    private static IEnumerable<string> Placement(KubeObject pod, IReadOnlyList<NodeVerdict> nodes)
    {
        JsonElement scheduled = Condition(pod, "PodScheduled");
        if (pod.Spec.Text("nodeName") is { Length: > 0 } node)
        {
            yield return Step(scheduled.Text("lastTransitionTime"), $"placed on node {node}");
            yield break;
        }

        string[] gates = [.. pod.Spec.Items("schedulingGates").Select(static g => g.Text("name"))];
        if (gates.Length > 0)
        {
            yield return Step("", "has no node: it waits for its gates " + string.Join(", ", gates));
            yield break;
        }

        int fit = nodes.Count(static n => n.IsFit);
        yield return Step(scheduled.Text("lastTransitionTime"),
            nodes.Count == 0 ? "has no node" : $"has no node: {fit} of {nodes.Count} would take it");
        foreach (string line in Nodes(nodes, "            "))
        {
            yield return line;
        }
    }

    private static IEnumerable<string> Containers(KubeObject pod, string field, string kind)
    {
        foreach (JsonElement container in pod.Status.Items(field))
        {
            string name = $"{kind} {container.Text("name")}";
            long restarts = container.Long("restartCount");
            if (container.Get("lastState", "terminated") is { ValueKind: JsonValueKind.Object } last)
            {
                yield return Step(last.Text("finishedAt"), $"{name} ended: {Ending(last)}");
            }

            JsonElement state = container.Get("state");
            string again = restarts > 0 ? $" (started {restarts + 1} times)" : "";
            yield return state.Has("running")
                ? Step(state.Get("running").Text("startedAt"), $"{name} runs{again}{(container.Bool("ready") ? "" : ", but is not ready")}")
                : state.Has("terminated")
                ? Step(state.Get("terminated").Text("finishedAt"), $"{name} ended: {Ending(state.Get("terminated"))}")
                : Step("", $"{name} waits: {Reason(state.Get("waiting"))}");
        }
    }

    private static string Reason(JsonElement waiting) =>
        waiting.Text("message") is { Length: > 0 } message ? $"{waiting.Text("reason")}: {message}" : waiting.Text("reason");

    private static string Ending(JsonElement ended)
    {
        long code = ended.Long("exitCode");
        string meaning = ended.Text("reason") == "OOMKilled" ? "it used more memory than its limit"
            : code switch
            {
                0 => "it was done",
                126 => "its command cannot be executed",
                127 => "its command was not found",
                137 => "it was killed (SIGKILL)",
                139 => "it crashed (SIGSEGV)",
                143 => "it was asked to stop (SIGTERM)",
                _ => "it failed",
            };
        string message = ended.Text("message").Trim();
        return $"{meaning}, exit code {code}{(message.Length > 0 ? ": " + message : "")}";
    }

    private static string? OwnerOf(KubeObject pod) =>
        pod.Metadata.Items("ownerReferences").Where(static o => o.Bool("controller"))
            .Select(static o => $"{o.Text("kind")} {o.Text("name")}").FirstOrDefault();

    private static JsonElement Condition(KubeObject pod, string type) =>
        pod.Status.Items("conditions").FirstOrDefault(c => c.Text("type") == type);

    private static string LastSeen(KubeObject e) => e.Root.Text("lastTimestamp") is { Length: > 0 } last ? last
        : e.Root.Get("series").Text("lastObservedTime") is { Length: > 0 } series ? series : e.Root.Text("eventTime");

    private static string Step(string time, string text)
    {
        const DateTimeStyles Utc = DateTimeStyles.AssumeUniversal | DateTimeStyles.AdjustToUniversal;
        string at = DateTimeOffset.TryParse(time, CultureInfo.InvariantCulture, Utc, out DateTimeOffset moment)
            ? moment.ToString("HH:mm:ss", CultureInfo.InvariantCulture) : "        ";
        return $"  {at}  {text}";
    }
}
