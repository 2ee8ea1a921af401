using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

public sealed class PodKindsTests
{
    private readonly SchedulerCache _cache = new();

    [Fact]
    public void Counts_follow_pods_and_the_labels_of_nodes()
    {
        SetNode("a", "west");
        SetNode("b", "east");
        SetPod("1", "a");
        SetPod("2", "a");
        SetPod("3", "b");
        SetPod("4", "b", "app: db");
        Assert.Equal("east 1, west 2", Zones());
        _cache.RemovePod("1");
        SetPod("5", "b");
        Assert.Equal("east 2, west 1", Zones());
        SetNode("b", "west");
        Assert.Equal("west 3", Zones());
        SetPod("5", "b", "app: web", "deletionTimestamp: '2026-01-01T00:00:00Z', ");
        Assert.Equal("west 2", Zones());
    }

    private string Zones() =>
        string.Join(", ", _cache.Kinds.Matching("default", LabelSelector.Parse("app=web")).SelectMany(static k => k.By("zone"))
            .Where(static z => z.Value > 0)
        .Select(static z => $"{z.Key} {z.Value}").Order(StringComparer.Ordinal));

    private void SetNode(string name, string zone) =>
        _cache.SetNode(YamlObject.Of($"{{metadata: {{name: {name}, labels: {{zone: {zone}}}}}}}"));

    private void SetPod(string uid, string node, string labels = "app: web", string more = "") =>
        _cache.SetPod(new PodInfo(
            YamlObject.Of($"{{metadata: {{{more}name: p{uid}, uid: '{uid}', namespace: default, labels: {{{labels}}}}}, spec: {{nodeName: "
                + $"{node}}}}}")));
}
