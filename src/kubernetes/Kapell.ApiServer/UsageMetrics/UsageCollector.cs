using System.Collections.Concurrent;
using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Subresources;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.UsageMetrics;

/// <summary>The CPU rate and the memory use of a container or node over a time window.</summary>
internal readonly record struct Usage(ulong NanoCores, ulong MemoryBytes, DateTimeOffset Time, TimeSpan Window);

/// <summary>
/// Scrapes resource usage from kubelets, but only while clients request metrics. A CPU rate needs two samples, so the first request waits
/// for the second scrape.
/// </summary>
internal sealed class UsageCollector(IObjectStore store, ResourceDefinition nodes, KubeletTransport transport, TimeProvider time)
{
    private const int AtOnce = 50;
    private const int SummaryBytesMax = 64 << 20;
    private static readonly TimeSpan Every = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan FirstWindow = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Interest = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private readonly ConcurrentDictionary<string, (NodeSample? Before, NodeSample Now)> _samples = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _look = new(1, 1);
    private DateTimeOffset _askedAt = DateTimeOffset.MinValue, _lookedAt = DateTimeOffset.MinValue;

    /// <summary>The usage by node. Nodes whose kubelet did not answer are left out.</summary>
    public async Task<IReadOnlyDictionary<string, Usage>> NodesAsync(CancellationToken cancellation)
    {
        await FreshAsync(cancellation);
        return _samples.Where(static s => s.Value.Before is not null)
            .ToDictionary(static s => s.Key, static s => Rate(s.Value.Before!.Node, s.Value.Now.Node), StringComparer.Ordinal);
    }

    /// <summary>The usage of containers, by pod.</summary>
    public async Task<ILookup<ObjectKey, (string Container, Usage Usage)>> PodsAsync(CancellationToken cancellation)
    {
        await FreshAsync(cancellation);
        return _samples.Values.Where(static s => s.Before is not null)
            .SelectMany(static s => s.Now.Containers.Where(c => s.Before!.Containers.ContainsKey(c.Key))
                .Select(c => (c.Key.Pod, c.Key.Container, Usage: Rate(s.Before!.Containers[c.Key], c.Value))))
            .ToLookup(static c => c.Pod, static c => (c.Container, c.Usage));
    }

    /// <summary>Scrapes periodically while metrics were requested recently, and otherwise drops the samples.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await time.DelayAsync(Every, stopping);
            if ((time.GetUtcNow() - _askedAt).Duration() < Interest)
            {
                await LookAsync(Every / 2, stopping);
            }
            else if (!_samples.IsEmpty)
            {
                _samples.Clear();
            }
        }
    }

    private static Usage Rate(UsageReading before, UsageReading now)
    {
        double seconds = (now.Time - before.Time).TotalSeconds;
        // A restarted container's CPU counter starts at zero again.
        ulong used = now.CpuNanoSeconds >= before.CpuNanoSeconds ? now.CpuNanoSeconds - before.CpuNanoSeconds : now.CpuNanoSeconds;
        return new Usage(seconds > 0 ? (ulong)(used / seconds) : 0, now.MemoryBytes, now.Time, now.Time - before.Time);
    }

    private async Task FreshAsync(CancellationToken cancellation)
    {
        _askedAt = time.GetUtcNow();
        if (_askedAt - _lookedAt > Every * 2)
        {
            await LookAsync(FirstWindow / 2, cancellation);
            await time.DelayAsync(FirstWindow, cancellation);
            await LookAsync(FirstWindow / 2, cancellation);
        }
    }

    /// <summary>Scrapes all kubelets, unless the last scrape was within <paramref name="unless"/>.</summary>
    private async Task LookAsync(TimeSpan unless, CancellationToken cancellation)
    {
        await _look.WaitAsync(cancellation);
        try
        {
            if ((time.GetUtcNow() - _lookedAt).Duration() < unless)
            {
                return;
            }

            ObjectList list = await store.ListAsync(nodes, "", cancellation);
            await Parallel.ForEachAsync(list.Items,
                new ParallelOptions { MaxDegreeOfParallelism = AtOnce, CancellationToken = cancellation }, async (node, token) =>
            {
                if (await SampleAsync(node, token) is { } sample)
                {
                    _samples.AddOrUpdate(node.Name, (null, sample),
                        (_, there) => sample.Node.Time > there.Now.Node.Time ? (there.Now, sample) : there);
                }
                else
                {
                    _samples.TryRemove(node.Name, out _);
                }
            });
            HashSet<string> names = [.. list.Items.Select(static n => n.Name)];
            foreach (string gone in _samples.Keys.Where(n => !names.Contains(n)))
            {
                _samples.TryRemove(gone, out _);
            }

            _lookedAt = time.GetUtcNow();
        }
        finally
        {
            _look.Release();
        }
    }

    private async Task<NodeSample?> SampleAsync(KubeObject node, CancellationToken cancellation)
    {
        using CancellationTokenSource patience = new(Patience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, patience.Token);
        try
        {
            ProxyTarget target = transport.TargetOf(node);
            using HttpRequestMessage question = new(HttpMethod.Get, $"http://{target.Authority}/stats/summary?only_cpu_and_memory=true");
            using HttpResponseMessage answer = await transport.SendAsync(question, target, either.Token);
            if (!answer.IsSuccessStatusCode)
            {
                return null;
            }

            using MemoryStream body = new();
            await using Stream stream = await answer.Content.ReadAsStreamAsync(either.Token);
            byte[] buffer = new byte[64 << 10];
            while (await stream.ReadAsync(buffer, either.Token) is var read and > 0 && body.Length < SummaryBytesMax)
            {
                body.Write(buffer, 0, read);
            }

            return NodeSample.Parse(body.GetBuffer().AsMemory(0, (int)body.Length));
        }
        catch (Exception e) when (e is StatusException or IOException or HttpRequestException or JsonException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return null; // kubectl top shows such a node as unknown.
        }
    }
}
