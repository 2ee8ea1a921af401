using System.Text.Json.Nodes;
using Kapell.Bench.Measuring;
using Kapell.Machinery;

namespace Kapell.Bench.Api;

/// <summary>
/// Installs and upgrades charts as Helm does, on simulated nodes. Upstream's controllers and scheduler serve both sides, so that most
/// requests come from Go's client.
/// </summary>
internal sealed class ChartMix(ApiSubject api, Contenders programs)
{
    private const int Charts = 12, Nodes = 20;
    private const string Apply = "application/apply-patch+yaml", Table = "application/json;as=Table;v=v1;g=meta.k8s.io";

    public async Task RunAsync()
    {
        await using Child controllers = await api.StartClientAsync(Unthrottled("kube-controller-manager"), "/healthz");
        await using Child scheduler = await api.StartClientAsync(Unthrottled("kube-scheduler"), "/readyz");
        await using Child nodes = api.StartClient(programs.CommandOf(0, "simulated-nodes"), $"--nodes={Nodes}");
        await api.UntilAsync("/api/v1/nodes", static all => all.Count(ObjectWatch.IsReady) == Nodes);
        foreach (int revision in (int[])[1, 2])
        {
            await Parallel.ForAsync(0, Charts, new ParallelOptions { MaxDegreeOfParallelism = 4 },
                async (number, _) => await ReleaseAsync(new GeneratedChart(number, revision)));
        }
    }

    private static bool IsRolledOut(JsonObject deployment)
    {
        JsonObject? status = deployment.Object("status");
        string[] counts = ["replicas", "updatedReplicas", "availableReplicas"];
        return status.Long("observedGeneration") == deployment.Object("metadata").Long("generation")
            && counts.All(count => status.Long(count) == deployment.Object("spec").Long("replicas"));
    }

    private string Unthrottled(string name) => programs.CommandOf(programs.Sides - 1, name) + " --kube-api-qps=500 --kube-api-burst=500";

    private async Task ReleaseAsync(GeneratedChart chart)
    {
        string core = $"/api/v1/namespaces/{chart.Name}", deployments = $"/apis/apps/v1/namespaces/{chart.Name}/deployments";
        string custom = $"/apis/{chart.Group}/v1/namespaces/{chart.Name}/settings";
        await ApplyAsync("/api/v1/namespaces", chart.Namespace());
        await ApplyAsync("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", chart.Definition());
        await api.WaitForAsync(custom);
        await api.CallAsync("GET", "/apis", type: "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList");
        await api.CallAsync("GET", "/openapi/v3/apis/apps/v1");
        await api.CallAsync("GET", $"{core}/secrets?labelSelector=owner%3Dhelm");
        JsonObject release = chart.Release("pending");
        await api.CallAsync("POST", $"{core}/secrets", release.ToJsonString());
        foreach (string part in GeneratedChart.Parts)
        {
            await ApplyAsync(custom, chart.Setting(part));
            await ApplyAsync($"{core}/configmaps", chart.ConfigMap(part));
            await ApplyAsync($"{core}/services", chart.Service(part));
            await ApplyAsync(deployments, chart.Deployment(part));
        }

        await api.UntilAsync(deployments, static all => all.All(IsRolledOut));
        await api.CallAsync("PUT", $"{core}/secrets/{release.Object("metadata").Text("name")}", chart.Release("deployed").ToJsonString());
        await api.CallAsync("GET", "/api/v1/pods?limit=500", type: Table);
    }

    private Task<string> ApplyAsync(string collection, JsonObject o) =>
        api.CallAsync("PATCH", $"{collection}/{o.Object("metadata").Text("name")}?fieldManager=helm", o.ToJsonString(), Apply);
}
