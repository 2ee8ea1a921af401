using System.Text.RegularExpressions;

namespace Kapell.Bench.Api;

/// <summary>The operations whose CPU time the benchmark measures, on objects of one namespace.</summary>
/// <param name="count">The number of objects of each kind.</param>
internal sealed partial class ApiRows(ApiSubject api, string ns, int count, int clients)
{
    public const int Listed = 2000;
    public const string Events = "an event for each of 100 watchers";
    private const int Lists = 30, Watchers = 100;
    private const string Merge = "application/merge-patch+json";
    private readonly string _maps = $"/api/v1/namespaces/{ns}/configmaps", _pods = $"/api/v1/namespaces/{ns}/pods";
    private readonly string _leases = $"/apis/coordination.k8s.io/v1/namespaces/{ns}/leases";
    private readonly string[] _versions = new string[count];

    /// <summary>The rows in order; a row needs the first of its group. Each returns its number of operations.</summary>
    public (string Group, string Name, Func<Task<int>> Run)[] All =>
    [
        ("maps", "create a ConfigMap of 1 KiB", CreateMapsAsync),
        ("maps", "update", () => EachAsync(count, i => api.CallAsync("PUT", $"{_maps}/o{i}", ApiObjects.ConfigMap(i, 1)))),
        ("maps", "patch", () => EachAsync(count, i => api.CallAsync("PATCH", $"{_maps}/o{i}", """{"data":{"v":"2"}}""", Merge))),
        ("maps", "server-side apply", () => EachAsync(count, i =>
            api.CallAsync("PATCH", $"{_maps}/o{i}?fieldManager=a&force=true", ApiObjects.ConfigMap(i, 3), "application/apply-patch+yaml"))),
        ("maps", "get, consistent", () => EachAsync(3 * count, i => api.CallAsync("GET", $"{_maps}/o{i % count}"))),
        ("maps", "get, cached", () => EachAsync(3 * count, i => api.CallAsync("GET", $"{_maps}/o{i % count}?resourceVersion=0"))),
        ("maps", Events, WatchAsync),
        ("maps", "delete", () => EachAsync(count, i => api.CallAsync("DELETE", $"{_maps}/o{i}"))),
        ("lists", "list of 2,000, consistent", () => ListAsync("", ApiSubject.Json)),
        ("lists", "list, cached", () => ListAsync("resourceVersion=0", ApiSubject.Json)),
        ("lists", "list, in pages of 500", () => ListAsync("limit=500", ApiSubject.Json)),
        ("lists", "list, protobuf preferred", () => ListAsync("", "application/vnd.kubernetes.protobuf,application/json")),
        ("pods", "create a pod of 4 KB", CreatePodsAsync),
        ("pods", "patch its status", () => EachAsync(count, i =>
            api.CallAsync("PATCH", $"{_pods}/o{i}/status", ApiObjects.Running, "application/strategic-merge-patch+json"))),
        ("pods", "a pod in a table, as for `kubectl get`", async () => count * await EachAsync(10, _ =>
            PagesAsync(_pods + "?limit=500", "application/json;as=Table;v=v1;g=meta.k8s.io"))),
        ("leases", "create a Lease", CreateLeasesAsync),
        ("leases", "renew it", RenewLeasesAsync),
        ("custom", "create a custom resource with CEL rules", () =>
            EachAsync(count, i => api.CallAsync("POST", $"/apis/bench.example/v1/namespaces/{ns}/sites", ApiObjects.Site(i)))),
    ];

    public static string VersionOf(string json) => ResourceVersion().Match(json).Groups[1].Value;

    /// <summary>Creates the namespace, and the service account that a controller would add.</summary>
    public async Task<ApiRows> PrepareAsync()
    {
        await api.CallAsync("POST", "/api/v1/namespaces", ApiObjects.Named(ns));
        await api.CallAsync("POST", $"/api/v1/namespaces/{ns}/serviceaccounts", ApiObjects.Named("default"));
        return this;
    }

    /// <summary>Opens the connection of each client. Those of the warm-up may have been closed as idle.</summary>
    public Task ConnectAsync() => Task.WhenAll(Enumerable.Range(0, clients).Select(_ => api.CallAsync("GET", _maps)));

    public Task<int> CreateMapsAsync() => EachAsync(count, i => api.CallAsync("POST", _maps, ApiObjects.ConfigMap(i)));

    public Task<int> CreatePodsAsync() => EachAsync(count, i => api.CallAsync("POST", _pods, ApiObjects.Pod(i)));

    public Task<int> CreateLeasesAsync() => EachAsync(count, async i =>
        _versions[i] = VersionOf(await api.CallAsync("POST", _leases, ApiObjects.Lease($"o{i}", ""))));

    public Task<int> RenewLeasesAsync() => EachAsync(count, async i =>
        _versions[i] = VersionOf(await api.CallAsync("PUT", $"{_leases}/o{i}", ApiObjects.Lease($"o{i}", _versions[i]))));

    [GeneratedRegex("\"resourceVersion\":\"(\\d+)\"")]
    private static partial Regex ResourceVersion();

    [GeneratedRegex("\"continue\":\"([^\"]+)\"")]
    private static partial Regex Continue();

    private async Task<int> EachAsync(int times, Func<int, Task> call)
    {
        await Parallel.ForAsync(0, times, new ParallelOptions { MaxDegreeOfParallelism = clients }, async (i, _) => await call(i));
        return times;
    }

    private async Task<int> ListAsync(string query, string accept)
    {
        for (int i = 0; i < Lists; i++)
        {
            await PagesAsync("/api/v1/namespaces/listed/configmaps?" + query, accept);
        }

        return Lists;
    }

    private async Task PagesAsync(string path, string accept)
    {
        string next = path;
        while (Continue().Match(await api.CallAsync("GET", next, type: accept)) is { Success: true } token)
        {
            next = $"{path}&continue={Uri.EscapeDataString(token.Groups[1].Value)}";
        }
    }

    /// <summary>One client writes, so that few events share a packet. The cost of its writes is included.</summary>
    private async Task<int> WatchAsync()
    {
        int events = Math.Max(1, count / 4);
        string from = VersionOf(await api.CallAsync("GET", _maps + "?limit=1"));
        HttpResponseMessage[] watches = await Task.WhenAll(Enumerable.Range(0, Watchers)
            .Select(_ => api.OpenAsync("GET", $"{_maps}?watch=1&resourceVersion={from}", null, ApiSubject.Json)));
        Task reading = Task.WhenAll(watches.Select(async watch =>
        {
            await using Stream stream = await watch.Content.ReadAsStreamAsync();
            byte[] buffer = new byte[16384];
            for (int seen = 0; seen < events;)
            {
                int length = await stream.ReadAtLeastAsync(buffer, 1);
                seen += buffer.AsSpan(0, length).Count((byte)'\n');
            }
        }));
        for (int i = 0; i < events; i++)
        {
            await api.CallAsync("PATCH", $"{_maps}/o{i}", """{"data":{"v":"4"}}""", Merge);
        }

        await reading;
        return events * Watchers;
    }
}
