using k8s;
using k8s.Models;
using Kapell.Testing;
using Microsoft.VisualStudio.TestTools.UnitTesting;

[assembly: Parallelize]

namespace Example;

/// <summary>The tests of this class share one cluster, and each test uses its own namespace.</summary>
[TestClass]
public sealed class PodTests(TestContext context)
{
    private static TestCluster _cluster = null!;
    private static Kubernetes _client = null!;

    [ClassInitialize]
    public static async Task StartAsync(TestContext _)
    {
        _cluster = await TestCluster.StartAsync();
        _client = new Kubernetes(KubernetesClientConfiguration.BuildConfigFromConfigFile(_cluster.KubeconfigPath));
    }

    [TestCleanup]
    public void KeepLogsOfFailure()
    {
        if (context.CurrentTestOutcome == UnitTestOutcome.Failed)
        {
            context.WriteLine($"logs: {_cluster.KeepLogs()}");
        }
    }

    [ClassCleanup]
    public static async Task StopAsync()
    {
        _client.Dispose();
        await _cluster.DisposeAsync();
    }

    [TestMethod]
    public async Task A_pod_runs_on_the_node()
    {
        string space = await _cluster.CreateNamespaceAsync();
        await _cluster.ApplyAsync("{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: nginx}]}}", space);
        V1Pod pod = await _cluster.UntilAsync(() => _client.CoreV1.ReadNamespacedPodAsync("web", space), p => p.Status.Phase == "Running");
        Assert.AreEqual("node-1", pod.Spec.NodeName);
    }
}
