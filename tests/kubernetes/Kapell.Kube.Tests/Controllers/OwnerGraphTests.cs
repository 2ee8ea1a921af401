using Kapell.Controllers.GarbageCollection;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class OwnerGraphTests
{
    [Fact]
    public void A_dependent_is_queued_when_its_owner_is_deleted()
    {
        OwnerGraph graph = new();
        graph.Seen(Object("owner"), Key);
        graph.Seen(Object("child", owner: "owner"), Key);
        Assert.Equal(["child"], graph.Gone("owner").Delete);
    }

    [Fact]
    public void An_unknown_owner_is_looked_up()
    {
        OwnerGraph graph = new();
        Assert.Contains("owner", graph.Seen(Object("child", owner: "owner"), Key).Delete);
        Assert.True(graph.Get("owner")!.IsVirtual);
        graph.Gone("child");
        Assert.Equal(0, graph.Count);
    }

    [Fact]
    public void A_dependent_that_arrives_after_its_owner_was_deleted_is_collected()
    {
        OwnerGraph graph = new();
        graph.Seen(Object("owner"), Key);
        graph.Seen(Object("child", owner: "owner"), Key);
        graph.Gone("owner");
        Assert.Contains("owner", graph.Seen(Object("late", owner: "owner"), Key).Delete);
        Assert.Contains("late", graph.Gone("owner").Delete); // the lookup found no owner
    }

    [Fact]
    public void Foreground_deletion_waits_for_dependents_that_block()
    {
        OwnerGraph graph = new();
        graph.Seen(Object("owner"), Key);
        graph.Seen(Object("child", owner: "owner", block: true), Key);
        GraphWork work = graph.Seen(Object("owner", deleting: "foregroundDeletion"), Key);
        Assert.Equal(["child", "owner"], work.Delete.Order());
        Assert.Equal(["child"], graph.Blocking("owner"));
        Assert.Contains("owner", graph.Gone("child").Delete);
        Assert.Empty(graph.Blocking("owner"));
    }

    [Fact]
    public void The_owner_is_queued_again_when_a_dependent_stops_blocking()
    {
        OwnerGraph graph = new();
        graph.Seen(Object("owner", deleting: "foregroundDeletion"), Key);
        graph.Seen(Object("child", owner: "owner", block: true), Key);
        Assert.Contains("owner", graph.Seen(Object("child", owner: "owner", block: false), Key).Delete);
    }

    [Fact]
    public void Orphaning_is_asked_for_by_the_finalizer()
    {
        OwnerGraph graph = new();
        Assert.Equal(["owner"], graph.Seen(Object("owner", deleting: "orphan"), Key).Orphan);
    }

    [Fact]
    public void An_owner_in_another_namespace_is_invalid()
    {
        OwnerGraph graph = new();
        graph.Seen(Object("owner", space: "a"), Key);
        GraphWork work = graph.Seen(Object("child", owner: "owner", space: "b"), Key);
        Assert.Equal(["child"], work.Delete);
        Assert.Equal(("child", "owner"), (Assert.Single(work.Misplaced).Child.Uid, work.Misplaced[0].Owner.Uid));

        // The same in reverse order: the dependent is seen before its owner.
        graph.Seen(Object("early", owner: "late", space: "b"), Key);
        work = graph.Seen(Object("late", space: "a"), Key);
        Assert.Contains("early", work.Delete);
        Assert.Equal("early", Assert.Single(work.Misplaced).Child.Uid);
    }

    private static ObjectKey Key(Kapell.Controllers.Shared.OwnerReference r, string ns) => new(ns, r.Name);

    private static KubeObject Object(string name, string owner = "", bool block = false, string deleting = "", string space = "default") =>
        Doc.Of($$"""
        {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"{{name}}","namespace":"{{space}}","uid":"{{name}}"
        {{(deleting.Length > 0 ? $",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\",\"finalizers\":[\"{deleting}\"]" : "")}}
        {{(owner.Length > 0 ? $",\"ownerReferences\":[{{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"{owner}\",\"uid\":\"{owner}\",\"blockOwnerDeletion\":{(block ? "true" : "false")}}}]" : "")}} } }
        """);
}
