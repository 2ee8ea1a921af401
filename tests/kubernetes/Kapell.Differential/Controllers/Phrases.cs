using Kapell.Differential.Harness;

namespace Kapell.Differential.Controllers;

/// <summary>The parts of which scenarios write their steps for the <see cref="Actor"/>.</summary>
internal static class Phrases
{
    public const string Selector = "selector: {matchLabels: {app: a}}";
    public const string Scheduled = "nodeSelector: {scene: NS}";
    public const string Hold = "finalizers: [test.example/hold]";
    public const string Hostname = "kubernetes.io/hostname";
    public const string Zone = "topology.kubernetes.io/zone";

    /// <summary>A YAML mapping of the fields that are not null.</summary>
    public static string Map(params string?[] fields) => "{" + string.Join(", ", fields.OfType<string>()) + "}";

    public static string Spec(params string?[] fields) => Map("spec: " + Map(fields));

    public static string Metadata(params string?[] fields) => Map("metadata: " + Map(fields));

    public static string Node(int number, int cpu = 100)
    {
        string room = Map($"cpu: {cpu}", "memory: 100Gi", "pods: 100");
        return $"create Node/NS-{number} " + Map(
            "metadata: " + Map("labels: " + Map("scene: NS", $"{Hostname}: NS-{number}", $"{Zone}: NS-z{number % 2}")),
            "status: " + Map("capacity: " + room, "allocatable: " + room, "conditions: [{type: Ready, status: 'True'}]"));
    }

    public static string Nodes(int count, int cpu = 100) => string.Join("; ", Enumerable.Range(0, count).Select(n => Node(n, cpu)));

    /// <summary>A pod or a template.</summary>
    public static string Pod(
        string?[]? spec = null, string place = "nodeName: NS-0", string app = "a", string? container = null, string? metadata = null)
    {
        string containers = $"containers: [{Map("name: c, image: v1", container)}]";
        return Map(
            "metadata: " + Map($"labels: {{app: {app}}}", metadata),
            "spec: " + Map([place, "automountServiceAccountToken: false", containers, .. spec ?? []]));
    }

    public static string Cpu(int millis) => $"resources: {{requests: {{cpu: {millis}m}}}}";

    public static string Claim(int size = 1, string mode = "ReadWriteOnce") =>
        $"storageClassName: NS, accessModes: [{mode}], resources: {{requests: {{storage: {size}Gi}}}}";

    public static string? Maybe(this Random random, string field, int oneIn = 2) => random.OneIn(oneIn) ? field : null;

    public static string Flag(this Random random) => random.Pick("true", "false");

    public static string AnyPod(this Random random) => $"Pod/#{random.Next(60)}";

    public static string Delete(this Random random, string target) =>
        $"delete {target} {{propagationPolicy: {random.Pick("Background", "Foreground", "Orphan")}}}";

    public static string Mishap(this Random random) => random.Pick(
        $"delete {random.AnyPod()}",
        $"report {random.AnyPod()} {{ready: false}}",
        $"report {random.AnyPod()} {{exitCode: {random.Next(2)}}}",
        $"patch {random.AnyPod()} {Metadata("labels: {app: b}")}");

    /// <summary>Joins <paramref name="count"/> picks from the choices. Each choice is one or more steps.</summary>
    public static string[] Walk(this Random random, int count, Func<string[][]> choices) =>
        [.. Enumerable.Range(0, count).SelectMany(_ => random.Pick<string[]>(choices()))];
}
