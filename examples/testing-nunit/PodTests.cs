using k8s;
using k8s.Models;
using Kapell.Testing;
using NUnit.Framework;
using NUnit.Framework.Interfaces;

namespace Example;

/// <summary>The tests of this class share one cluster, and each test uses its own namespace.</summary>
public sealed class PodTests
{
    private TestCluster _cluster = null!;
    private Kubernetes _client = null!;

    [OneTimeSetUp]
    public async Task StartAsync()
    {
        _cluster = await TestCluster.StartAsync();
        _client = new Kubernetes(KubernetesClientConfiguration.BuildConfigFromConfigFile(_cluster.KubeconfigPath));
    }

    [TearDown]
    public void KeepLogsOfFailure()
    {
        if (TestContext.CurrentContext.Result.Outcome.Status == TestStatus.Failed)
        {
            TestContext.Out.WriteLine($"logs: {_cluster.KeepLogs()}");
        }
    }

    [OneTimeTearDown]
    public async Task StopAsync()
    {
        _client.Dispose();
        await _cluster.DisposeAsync();
    }

    [Test]
    public async Task A_pod_runs_on_the_node()
    {
        string space = await _cluster.CreateNamespaceAsync();
        await _cluster.ApplyAsync("{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: nginx}]}}", space);
        V1Pod pod = await _cluster.UntilAsync(() => _client.CoreV1.ReadNamespacedPodAsync("web", space), p => p.Status.Phase == "Running");
        Assert.That(pod.Spec.NodeName, Is.EqualTo("node-1"));
    }
}
