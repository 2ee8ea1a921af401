using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>Tests that no component crashes on an object with extreme numbers or times, provided that the API server accepts it.</summary>
public sealed class ExtremeObjectTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string PodSpec = """
        {"terminationGracePeriodSeconds":1,"restartPolicy":"RESTART","tolerations":[{"operator":"Exists","effect":"NoExecute"}],
         "containers":[{"name":"a","image":"web","ports":[{"containerPort":80}],"livenessProbe":{"tcpSocket":{"port":80}},"readinessProbe":{"tcpSocket":{"port":80}},
                        "startupProbe":{"tcpSocket":{"port":80}},"resources":{"requests":{"cpu":"1m"}}}]}
        """;

    // Extreme values in these fields would only create huge numbers of pods; the controllers' unit tests cover them.
    private static readonly HashSet<string> Skipped = ["replicas", "parallelism", "completions"];
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    public static TheoryData<string, string, string> Kinds => new()
    {
        { "v1", "Pod", Always },
        { "apps/v1", "Deployment", Workload },
        { "apps/v1", "ReplicaSet", Workload },
        { "apps/v1", "StatefulSet", Workload },
        { "apps/v1", "DaemonSet", Workload },
        { "batch/v1", "Job", """{"template":{"spec":POD}}""".Replace("POD", PodSpec).Replace("RESTART", "Never") },
        { "batch/v1", "CronJob",
            """{"schedule":"* * * * *","suspend":false,"jobTemplate":{"spec":{"template":{"spec":POD}}}}""".Replace("POD", PodSpec)
                .Replace("RESTART", "Never") },
        { "v1", "Service", """{"selector":{"app":"x"},"ports":[{"port":80}]}""" },
        { "policy/v1", "PodDisruptionBudget", """{"selector":{"matchLabels":{"app":"x"}}}""" },
        { "coordination.k8s.io/v1", "Lease", """{"holderIdentity":"x"}""" },
        { "v1", "Node", """{"taints":[{"key":"k","effect":"NoExecute"}]}""" },
    };

    private static string Always => PodSpec.Replace("RESTART", "Always");

    private static string Workload =>
        """{"selector":{"matchLabels":{"app":"x"}},"template":{"metadata":{"labels":{"app":"x"}},"spec":POD}}""".Replace("POD", Always);

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Components_keep_working_after_objects_with_extreme_values(string apiVersion, string kind, string spec)
    {
        GroupVersionResource resource = new(apiVersion.Contains('/', StringComparison.Ordinal) ? apiVersion.Split('/')[0] : "",
            apiVersion.Split('/')[^1], kind.ToLowerInvariant() + "s");
        string group = resource.Group;
        string ns = kind == "Node" ? "" : "extreme-" + kind.ToLowerInvariant();
        await cluster.EnsureNamespaceAsync(ns.Length > 0 ? ns : "extreme");
        JsonObject sound = new()
        {
            ["apiVersion"] = apiVersion, ["kind"] = kind,
            ["metadata"] = new JsonObject { ["generateName"] = "x-", ["labels"] = new JsonObject { ["app"] = "x" } },
            ["spec"] = JsonNode.Parse(spec),
        };
        // Every kind in this test is built in, so Find does not return null.
        Machinery.Schemas.TypeSchema type = BuiltinSchemas.Set.Find(new GroupVersionKind(group, resource.Version, kind))!;
        int accepted = 0;
        await Parallel.ForEachAsync(ExtremeValues.Of(sound, type, "spec", Skipped), None, async (variant, cancellation) =>
        {
            try
            {
                await cluster.Client.CreateAsync(resource, ns, variant.Document, cancellation);
                Interlocked.Increment(ref accepted);
            }
            catch (StatusException e) when (e.Code is 400 or 422 or 403)
            {
                // The API server rejected the object, so no component sees it.
            }
        });
        KubeObject one = await cluster.Client.CreateAsync(resource, ns, sound, None);
        foreach ((string _, JsonObject variant) in ExtremeValues.Of([], type, "status", Skipped))
        {
            try
            {
                await cluster.Client.PatchAsync(resource, one.Key, PatchKind.Merge, variant, RequestOptions.For("status"), None);
                accepted++;
            }
            catch (StatusException e) when (e.Code is 400 or 422 or 404)
            {
                // The API server rejected the object, so no component sees it.
            }
        }

        Assert.NotEqual(0, accepted);
        await AssertWellAsync("after-" + kind.ToLowerInvariant());
        await cluster.Client.DeleteCollectionAsync(resource, ns,
            new DeleteOptions { PropagationPolicy = "Background", GracePeriodSeconds = 0 }, new ListOptions { LabelSelector = "app=x" },
            None);
    }

    /// <summary>Asserts that a Deployment and a Job still work, and that no component has exited or thrown.</summary>
    private async Task AssertWellAsync(string ns)
    {
        await cluster.CreateAsync(Resources.Deployments, ns, """
            apiVersion: apps/v1
            kind: Deployment
            metadata: {name: web}
            spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: web}]}}}
            """);
        await cluster.CreateAsync(Resources.Jobs, ns, """
            apiVersion: batch/v1
            kind: Job
            metadata: {name: job}
            spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: busybox, command: ["true"]}]}}}
            """);
        await cluster.UntilAsync(Resources.Deployments, ns, "web", d => d!.Status.Long("availableReplicas") == 1);
        await cluster.UntilAsync(Resources.Jobs, ns, "job", j => j!.Status.Long("succeeded") == 1);
        Assert.DoesNotContain("ended", cluster.Said, StringComparison.Ordinal);
        Assert.Empty(cluster.LogLines(
            l => l.Contains("unexpectedly", StringComparison.Ordinal) || l.Contains("Unhandled", StringComparison.Ordinal)));
    }
}
