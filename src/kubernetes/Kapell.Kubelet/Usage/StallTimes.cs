using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Cri.V1;

namespace Kapell.Kubelet.Usage;

/// <summary>
/// Pressure stall information (PSI, KEP-4205): how long tasks waited for CPU, memory and I/O. Totals are nanoseconds, averages are
/// percentages. A resource is null where the kernel has no PSI, as with cgroup v1.
/// </summary>
internal sealed record StallTimes(PsiStats? Cpu, PsiStats? Memory, PsiStats? Io)
{
    public static readonly StallTimes None = new(null, null, null);

    /// <param name="lines">Returns the lines of the kernel's file for <c>cpu</c>, <c>memory</c> or <c>io</c>.</param>
    public static StallTimes Read(Func<string, string[]> lines) => new(Parse(lines("cpu")), Parse(lines("memory")), Parse(lines("io")));

    /// <summary>Adds <c>psi</c> to the cpu, memory and io of a node, pod or container in <c>/stats/summary</c>.</summary>
    public void AddTo(JsonObject entry, string now)
    {
        foreach ((string resource, PsiStats? psi) in ((string, PsiStats?)[])[("cpu", Cpu), ("memory", Memory), ("io", Io)])
        {
            if (psi is not null)
            {
                (entry[resource] ??= new JsonObject { ["time"] = now })["psi"] =
                    new JsonObject { ["full"] = Json(psi.Full ?? new()), ["some"] = Json(psi.Some ?? new()) };
            }
        }
    }

    private static JsonObject Json(PsiData data) =>
        new() { ["total"] = data.Total, ["avg10"] = data.Avg10, ["avg60"] = data.Avg60, ["avg300"] = data.Avg300 };

    private static PsiStats? Parse(string[] lines) =>
        lines.Length == 0 ? null : new PsiStats { Some = Parse(lines, "some"), Full = Parse(lines, "full") };

    // A line looks like "some avg10=0.00 avg60=0.00 avg300=0.00 total=0", with the total in microseconds.
    private static PsiData Parse(string[] lines, string kind)
    {
        string[] words = Array.Find(lines, l => l.StartsWith(kind, StringComparison.Ordinal))?.Split(' ', '=') ?? [];
        double Value(string name) => Array.IndexOf(words, name) is >= 0 and int at
            && double.TryParse(words.ElementAtOrDefault(at + 1), CultureInfo.InvariantCulture, out double value) ? value : 0;
        ulong total = (ulong)Value("total") * 1000;
        return new PsiData { Total = total, Avg10 = Value("avg10"), Avg60 = Value("avg60"), Avg300 = Value("avg300") };
    }
}
