using System.Diagnostics;

namespace Kapell.Bench.Api;

/// <summary>
/// Measures the 99th percentile of a node's lease renewals: alone, and while other clients list without a pause and write events for 1,000
/// watchers that read nothing.
/// </summary>
internal sealed class LeaseStorm(ApiSubject api, int clients)
{
    private const string Leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
        Maps = "/api/v1/namespaces/listed/configmaps";
    private const int Watchers = 1000, Writes = 150;
    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(10);
    private string _version = "";

    public async Task<double> QuietAsync()
    {
        await (await new ApiRows(api, "listed", ApiRows.Listed, clients).PrepareAsync()).CreateMapsAsync();
        _version = ApiRows.VersionOf(await api.CallAsync("POST", Leases, ApiObjects.Lease("a", ""), user: "node"));
        return await RenewAsync();
    }

    public async Task<double> StormAsync()
    {
        List<HttpResponseMessage> watches = [];
        for (int i = 0; i < Watchers; i++)
        {
            watches.Add(await api.OpenAsync("GET", $"{Maps}?watch=1&resourceVersion={_version}", null, ApiSubject.Json));
        }

        Task<double> renewing = RenewAsync();
        Task listing = Task.WhenAll(Enumerable.Range(0, clients).Select(async _ =>
        {
            while (!renewing.IsCompleted)
            {
                await api.CallAsync("GET", Maps);
            }
        }));
        for (int i = 0; i < Writes && !renewing.IsCompleted; i++)
        {
            await Task.WhenAll(api.CallAsync("PUT", $"{Maps}/o{i}", ApiObjects.ConfigMap(i, 1)), Task.Delay(Duration / Writes));
        }

        await listing;
        watches.ForEach(static w => w.Dispose());
        return await renewing;
    }

    private async Task<double> RenewAsync()
    {
        List<double> times = [];
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < Duration; await Task.Delay(10))
        {
            long began = Stopwatch.GetTimestamp();
            _version = ApiRows.VersionOf(await api.CallAsync("PUT", Leases + "/a", ApiObjects.Lease("a", _version), user: "node"));
            times.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
        }

        return times.Order().ElementAt(times.Count * 99 / 100);
    }
}
