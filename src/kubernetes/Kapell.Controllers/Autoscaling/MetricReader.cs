using System.Text.Json;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

/// <summary>Reads the three metrics APIs: resources, custom metrics, external metrics.</summary>
internal sealed class MetricReader(KubeClient client, TimeProvider time)
{
    private static readonly TimeSpan BetaPeriod = TimeSpan.FromMinutes(10);

    // The time, in UTC ticks, until which v1beta1 is read without trying metrics.k8s.io/v1 first. Accessed through Interlocked.
    private long _betaUntil;

    /// <summary>Returns each pod's usage of a resource.</summary>
    /// <param name="container">The container to measure; empty for the sum of all containers.</param>
    public async Task<Dictionary<string, PodMetric>> ResourceAsync(string ns, string selector, string resource, string container,
        CancellationToken cancellation)
    {
        KubeObject list = await ReadResourcesAsync($"namespaces/{ns}/pods?labelSelector={Uri.EscapeDataString(selector)}", cancellation);
        Dictionary<string, PodMetric> metrics = new(StringComparer.Ordinal);
        foreach (JsonElement pod in list.Root.Items("items"))
        {
            JsonElement[] containers = [.. pod.Items("containers").Where(c => container.Length == 0 || c.Text("name") == container)];
            if (containers.Length > 0 && containers.All(c => c.Get("usage").Has(resource)))
            {
                _ = Times.TryParse(pod.Text("timestamp"), out DateTimeOffset at);
                metrics[pod.Get("metadata").Text("name")] = new PodMetric(containers.Sum(c => Milli(c.Get("usage").Text(resource))), at,
                    Base.GoDuration.Parse(pod.Text("window")));
            }
        }

        return metrics.Count > 0 ? metrics : throw new MetricException("no metrics returned from resource metrics API");
    }

    /// <summary>Returns each pod's value of a custom metric.</summary>
    public async Task<Dictionary<string, PodMetric>> PodsAsync(string ns, string selector, string metric, string metricSelector,
        CancellationToken cancellation)
    {
        KubeObject list = await ReadAsync(
            $"/apis/custom.metrics.k8s.io/v1beta2/namespaces/{ns}/pods/*/{metric}?labelSelector="
                + $"{Uri.EscapeDataString(selector)}&metricLabelSelector={Uri.EscapeDataString(metricSelector)}",
                cancellation);
        Dictionary<string, PodMetric> metrics = new(StringComparer.Ordinal);
        foreach (JsonElement item in list.Root.Items("items"))
        {
            _ = Times.TryParse(item.Text("timestamp"), out DateTimeOffset at);
            metrics[item.Get("describedObject").Text("name")] = new PodMetric(
                Milli(item.Text("value")), at, TimeSpan.FromSeconds(item.Has("windowSeconds") ? item.Long("windowSeconds") : 60));
        }

        return metrics.Count > 0 ? metrics : throw new MetricException("no metrics returned from custom metrics API");
    }

    /// <summary>Returns a custom metric of a single object, such as an Ingress.</summary>
    /// <param name="resource">The object's plural resource name, with its group if it has one.</param>
    public async Task<long> ObjectAsync(string ns, string resource, string name, string metric, string metricSelector,
        CancellationToken cancellation)
    {
        string place = resource == "namespaces" ? $"namespaces/{name}/metrics" : $"namespaces/{ns}/{resource}/{name}";
        KubeObject list = await ReadAsync(
            $"/apis/custom.metrics.k8s.io/v1beta2/{place}/{metric}?metricLabelSelector={Uri.EscapeDataString(metricSelector)}",
            cancellation);
        return list.Root.Items("items").Select(static i => (long?)Milli(i.Text("value"))).FirstOrDefault()
            ?? throw new MetricException("no metrics returned from custom metrics API");
    }

    /// <summary>Returns the sum of an external metric's values.</summary>
    public async Task<long> ExternalAsync(string ns, string metric, string metricSelector, CancellationToken cancellation)
    {
        KubeObject list = await ReadAsync(
            $"/apis/external.metrics.k8s.io/v1beta1/namespaces/{ns}/{metric}?labelSelector={Uri.EscapeDataString(metricSelector)}",
            cancellation);
        long[] values = [.. list.Root.Items("items").Select(static i => Milli(i.Text("value")))];
        return values.Length > 0 ? values.Sum() : throw new MetricException("no metrics returned from external metrics API");
    }

    public static long Milli(string quantity) => Quantity.TryParse(quantity, out Quantity value) ? value.MilliValue : 0;

    /// <summary>Reads from metrics.k8s.io/v1, or from v1beta1 if the metrics server does not serve v1.</summary>
    private async Task<KubeObject> ReadResourcesAsync(string path, CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        long until = Interlocked.Read(ref _betaUntil);
        if (now.UtcTicks >= until)
        {
            try
            {
                return await client.GetPathAsync("/apis/metrics.k8s.io/v1/" + path, cancellation);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                until = (now + BetaPeriod).UtcTicks;
            }
            catch (StatusException e)
            {
                throw new MetricException("unable to fetch metrics: " + e.Message);
            }
        }

        try
        {
            KubeObject list = await ReadAsync("/apis/metrics.k8s.io/v1beta1/" + path, cancellation);
            Interlocked.Exchange(ref _betaUntil, until);
            return list;
        }
        catch (MetricException)
        {
            Interlocked.Exchange(ref _betaUntil, 0); // the metrics server may have moved to v1
            throw;
        }
    }

    private async Task<KubeObject> ReadAsync(string path, CancellationToken cancellation)
    {
        try
        {
            return await client.GetPathAsync(path, cancellation);
        }
        catch (StatusException e)
        {
            throw new MetricException("unable to fetch metrics: " + e.Message);
        }
    }
}
