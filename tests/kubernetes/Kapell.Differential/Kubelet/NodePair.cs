using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.TestKit;

namespace Kapell.Differential.Kubelet;

/// <summary>Runs the same pod on both kubelets, and compares it once it has settled and again after its deletion. Thread-safe.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NodePair(TestNode ours, TestNode upstream, Intended intended)
{
    /// <summary>How long two settled pods must stay unchanged before a difference counts. Upstream retries after 10 to 15 s.</summary>
    private static readonly TimeSpan Quiet = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan ReadEvery = TimeSpan.FromSeconds(1);
    private int _pods;

    public Task<bool> IsValidAsync(IEnumerable<string> traits) => ours.IsValidAsync(GeneratedPod.Of("trial", traits));

    /// <summary>Returns the differences that are not intended.</summary>
    public async Task<string[]> CompareAsync(IReadOnlyList<string> traits)
    {
        string name = $"pod-{Interlocked.Increment(ref _pods)}";
        await Task.WhenAll(ours.CreateAsync(name, traits), upstream.CreateAsync(name, traits));
        string[] differences = await SettleAsync(name, "created");
        await Task.WhenAll(ours.DeleteAsync(name), upstream.DeleteAsync(name));
        if (differences.Length == 0)
        {
            differences = await SettleAsync(name, "deleted");
        }

        await Task.WhenAll(ours.ReleaseAsync(name), upstream.ReleaseAsync(name));
        return differences;
    }

    private async Task<string[]> SettleAsync(string name, string stage)
    {
        Stopwatch unread = Stopwatch.StartNew();
        Stopwatch unchanged = Stopwatch.StartNew();
        JsonArray before = [];
        string[] differences = [];
        string progress = "";
        try
        {
            await Wait.UntilAsync(async () => unread.Elapsed > ReadEvery && await IsDecidedAsync());
            return differences;
        }
        catch (TimeoutException)
        {
            return [progress, .. differences];
        }

        async Task<bool> IsDecidedAsync()
        {
            PodObservation our = await ours.ObserveAsync(name);
            PodObservation their = await upstream.ObserveAsync(name);
            unread.Restart();
            JsonArray now = [our.Facts, their.Facts];
            if (!JsonNode.DeepEquals(before, now))
            {
                unchanged.Restart();
            }

            before = now;
            progress = $"{stage} {name} has settled ours: {our.IsSettled} upstream: {their.IsSettled}";
            differences = [.. JsonDifference.Between(our.Facts, their.Facts).Select(d => $"{stage} {d}").Where(d => !intended.Explains(d))];
            return our.IsSettled && their.IsSettled && (differences.Length == 0 || unchanged.Elapsed > Quiet);
        }
    }
}
