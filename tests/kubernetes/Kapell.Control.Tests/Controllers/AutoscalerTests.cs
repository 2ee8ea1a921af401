using System.Globalization;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Autoscaling;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the HorizontalPodAutoscaler controller with fake metrics.</summary>
public sealed class AutoscalerTests
{
    [Theory]
    [Troubles]
    public void Autoscalers(Trouble trouble)
    {
        int cpu = 100, queue = 0;
        Story.Tell(trouble, "horizontalpodautoscalers replicasets", [AutoscalerController.Create], story => story
            .Then("a set of two pods that are to use half of their CPU", c =>
            {
                (cpu, queue) = (100, 0);
                c.Link.Faults.Insert(0, new Fault(
                    static r => r.StartsWith("GET /apis/metrics.k8s.io/", StringComparison.Ordinal)) { Document = () => Cpu(c,
                        cpu) }.Always());
                c.Link.Faults.Insert(0, new Fault(
                    static r => r.StartsWith("GET /apis/external.metrics.k8s.io/", StringComparison.Ordinal)) { Document = () => Queue(c,
                        queue) }.Always());
                c.Create("{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {replicas: 2, selector: {matchLabels: {app: "
                    + "web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}}}");
                AddPods(c, 2);
                c.Create("{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web}, spec: {minReplicas: 1, "
                    + "maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: ReplicaSet, name: web}, metrics: [{type: Resource, "
                    + "resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]}}");
            })
            .Then("they use all of it", c => cpu = 200)
            .Then("there are more pods now, which do little", TimeSpan.FromMinutes(1), c =>
            {
                AddPods(c, (int)c.Get("replicasets/web").Spec.Long("replicas"));
                cpu = 20;
            })
            .Then("and have done little for five minutes", TimeSpan.FromMinutes(6), static _ => { })
            .Then("a queue grows", TimeSpan.FromMinutes(2), c =>
            {
                queue = 70;
                c.Change("horizontalpodautoscalers/web",
                    "{spec: {metrics: [{type: External, external: {metric: {name: jobs}, target: {type: AverageValue, averageValue: "
                        + "10}}}], behavior: {scaleUp: {policies: [{type: Pods, value: 3, periodSeconds: 30}]}}}}");
            })
            .Then("somebody wants more than the most", TimeSpan.FromMinutes(2),
                static c => c.Change("replicasets/web", "{spec: {replicas: 20}}"))
            .Then("the metric is not there", TimeSpan.FromMinutes(1), static c =>
                c.Change("horizontalpodautoscalers/web",
                    "{spec: {metrics: [{type: Pods, pods: {metric: {name: hits}, target: {type: AverageValue, averageValue: 10}}}]}}"))
            .Then("there is no target", TimeSpan.FromMinutes(1), static c => c.Delete("replicasets/web")));
    }

    [Theory]
    [InlineData("v1", "v1 v1 v1")]
    [InlineData("v1beta1", "v1 v1beta1 v1beta1 v1beta1")]
    public void Resource_metrics_are_read_at_the_newest_served_version(string served, string asked)
    {
        const string Metrics = "GET /apis/metrics.k8s.io/";
        using FakeCluster cluster = new(AutoscalerController.Create);
        cluster.Link.Faults.Add(
            new Fault(r => r.StartsWith($"{Metrics}{served}/", StringComparison.Ordinal)) { Document = () => Cpu(cluster, 100) }.Always());
        cluster.Link.Faults.Add(
            new Fault(static r => r.StartsWith(Metrics, StringComparison.Ordinal)) { Answer = (404, "NotFound") }.Always());
        cluster.Create("{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, "
            + "template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}}}");
        AddPods(cluster, 1);
        cluster.Create("{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web}, spec: {maxReplicas: 1, "
            + "scaleTargetRef: {apiVersion: apps/v1, kind: ReplicaSet, name: web}}}");
        cluster.Pass(TimeSpan.FromSeconds(35));
        Assert.Equal(asked, string.Join(' ', cluster.Link.Requests
            .Where(static r => r.StartsWith(Metrics, StringComparison.Ordinal) && r.Contains("/pods", StringComparison.Ordinal))
            .Select(static r => r.Split('/')[3])));
    }

    private static void AddPods(FakeCluster cluster, int count)
    {
        for (int i = cluster.List("pods").Count; i < count; i++)
        {
            cluster.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: web-{i}, labels: {{app: web}}}}, spec: {{containers: [{{name: "
                + $"a, image: a, resources: {{requests: {{cpu: 200m}}}}}}]}}}}");
        }

        cluster.RunPods();
        cluster.SetStatus("replicasets/web", $"{{replicas: {count}, readyReplicas: {count}}}");
    }

    private static string Cpu(FakeCluster cluster, int milli) => $$"""
        {"kind":"PodMetricsList","apiVersion":"metrics.k8s.io/v1beta1","metadata":{},"items":[{{string.Join(',', cluster.List("pods").Select(p => Item(p, cluster.Now, milli)))}}]}
        """;

    private static string Item(KubeObject pod, string now, int milli) => string.Create(CultureInfo.InvariantCulture,
        $$$"""{"metadata":{"name":"{{{pod.Name}}}"},"timestamp":"{{{now}}}","window":"15s","containers":[{"name":"a","usage":{"cpu":"{{{milli}}}m"}}]}""");

    private static string Queue(FakeCluster cluster, int length) => string.Create(CultureInfo.InvariantCulture,
        $$"""{"kind":"ExternalMetricValueList","apiVersion":"external.metrics.k8s.io/v1beta1","metadata":{},"items":[{"metricName":"jobs","timestamp":"{{cluster.Now}}","value":"{{length}}"}]}""");
}
