using System.IO.Pipelines;
using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Kube.Tests.Client;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Kapell.Scheduler;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Runs a scheduler profile's plugins on a cluster that is described in YAML.</summary>
internal static class PlacementLab
{
    private const int Seeds = 12;
    private const string Header = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n";

    public static SchedulerSettings Settings(string yaml) => SchedulerFile.Parse(Encoding.UTF8.GetBytes(Header + yaml));

    /// <summary>Returns all nodes that may get the pod (ties are broken at random), or the reason why none fits.</summary>
    /// <param name="cluster">YAML documents separated by <c>---</c>.</param>
    /// <param name="pod">The pod's spec, as flow YAML.</param>
    /// <param name="settings">A KubeSchedulerConfiguration without its apiVersion and kind.</param>
    public static async Task<string> PlacesAsync(string cluster, string pod, string settings = "")
    {
        KubeObject[] objects = [.. YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(cluster)).Select(static o => KubeObject.From(o!))];
        using FakeServer server = new((request, _) => Answer(objects, request.RequestUri!));
        FakeTimeProvider time = new();
        using KubeClient client = server.Client(time);
        InformerFactory informers = new(client, time, new Prng(1), NullLoggerFactory.Instance);
        SchedulerCache cache = new();
        PluginSet plugins = PluginSet.Of(Settings(settings).Profiles[0], new PluginSources(client, informers, cache, time));
        using CancellationTokenSource stop = new();
        Task feeding = informers.RunAsync(stop.Token);
        await informers.WaitForSyncAsync(TestContext.Current.CancellationToken);
        foreach (KubeObject node in objects.Where(static o => o.Kind == "Node"))
        {
            cache.SetNode(node);
        }

        foreach (KubeObject other in objects.Where(static o => o.Kind == "Pod"))
        {
            cache.SetPod(new PodInfo(other));
        }

        PodInfo info = new(YamlObject.Of($"{{metadata: {{name: new, uid: new, namespace: default, labels: {{app: web}}}}, spec: {pod}}}"));
        string[] places = [.. Enumerable.Range(1, Seeds)
            .Select(seed => new SchedulingAlgorithm(plugins.Filters, plugins.Scores, new Prng((ulong)seed)).Schedule(info, cache.Nodes))
            .Select(static p => p.NodeName ?? p.Message).Distinct().Order(StringComparer.Ordinal)];
        await stop.CancelAsync();
        await feeding;
        return string.Join(',', places);
    }

    private static HttpResponseMessage Answer(KubeObject[] objects, Uri uri)
    {
        if (uri.Query.Contains("watch=true", StringComparison.Ordinal))
        {
            // A watch that never sends an event.
            return new HttpResponseMessage(HttpStatusCode.OK) { Content = new StreamContent(new Pipe().Reader.AsStream()) };
        }

        string resource = uri.AbsolutePath.Split('/')[^1];
        JsonArray items = [.. objects.Where(o => Plural(o.Kind) == resource).Select(static o => (JsonNode)o.ToNode())];
        return FakeServer.Json(new JsonObject { ["kind"] = "AnyList", ["metadata"] = new JsonObject { ["resourceVersion"] = "1" },
            ["items"] = items }.ToJsonString());
    }

    private static string Plural(string kind) => kind.ToLowerInvariant() + (kind.EndsWith('s') ? "es" : "s");
}
