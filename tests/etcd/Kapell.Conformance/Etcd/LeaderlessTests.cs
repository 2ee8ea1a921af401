using System.Diagnostics;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Tests members without a leader, learners, and the last survivor of a cluster.</summary>
[Trait("Members", "own")]
public sealed class LeaderlessTests
{
    private const string NoLeader = "Unavailable: etcdserver: no leader";
    private const string NotForLearners = "Unavailable: etcdserver: rpc not supported for learner";

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task Requests_that_require_a_leader_fail_when_there_is_none(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        await cluster.PutAsync(0, "a", "1");
        int survivor = await cluster.LeaderAsync();
        Metadata wants = new() { { "hasleader", "true" } };
        RangeRequest read = new() { Key = ByteString.CopyFromUtf8("a"), Serializable = true };
        await cluster.Kv(survivor).RangeAsync(read, wants, cancellationToken: Cancellation);
        using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> asked = cluster.Watch(survivor).Watch(wants,
            cancellationToken: Cancellation);
        using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> plain = cluster.Watch(survivor).Watch(cancellationToken: Cancellation);
        await BeginAsync(asked);
        await BeginAsync(plain);
        cluster.Kill((survivor + 1) % 3);
        cluster.Kill((survivor + 2) % 3);
        Assert.Equal(NoLeader, await StoreClient.RefusalAsync(() => asked.ResponseStream.MoveNext(Cancellation)));
        Assert.Equal(NoLeader, await StoreClient.RefusalAsync(
            cluster.Kv(survivor).RangeAsync(read, wants, cancellationToken: Cancellation)));
        using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> late = cluster.Watch(survivor).Watch(wants,
            cancellationToken: Cancellation);
        Assert.Equal(NoLeader, await StoreClient.RefusalAsync(() => late.ResponseStream.MoveNext(Cancellation)));

        // Without "hasleader", serializable reads still work, and the watch resumes after the next election.
        Assert.Equal("1", await cluster.GetAsync(survivor, "a", serializable: true));
        cluster.Start((survivor + 1) % 3);
        await cluster.UntilAsync("writes are taken again", async () => await cluster.PutAsync(survivor, "a", "2") > 0);
        Assert.True(await plain.ResponseStream.MoveNext(Cancellation));
        Assert.Equal("2", plain.ResponseStream.Current.Events[0].Kv.Value.ToStringUtf8());
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task Requests_that_require_a_leader_are_served_during_an_election(StoreKind kind)
    {
        // A busy machine can delay a request for longer than the default election timeout, after which a refusal is right.
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3, "--election-timeout=5000");
        await cluster.PutAsync(0, "a", "1");
        int leader = await cluster.LeaderAsync();
        Metadata wants = new() { { "hasleader", "true" } };
        RangeRequest read = new() { Key = ByteString.CopyFromUtf8("a"), Serializable = true };
        Task? killed = null;

        // Stay below the election timeout, during which an etcd follower still assumes that its leader is alive. The time counts
        // from the kill, because the rounds before it can take any time on a busy machine.
        Stopwatch since = new();
        for (int i = 0; since.Elapsed < TimeSpan.FromMilliseconds(500); i++)
        {
            int survivor = (leader + 1 + i % 2) % 3;
            await cluster.Kv(survivor).RangeAsync(read, wants, cancellationToken: Cancellation);
            using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> watch = cluster.Watch(survivor).Watch(wants,
                cancellationToken: Cancellation);
            await BeginAsync(watch);
            if (i == 10)
            {
                since.Start();
                killed = Task.Run(() => cluster.Kill(leader), Cancellation);
            }
        }

        await killed!;
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task A_member_that_has_not_joined_yet_serves_no_requests(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        await cluster.PutAsync(0, "a", "1");
        int alone = (await cluster.LeaderAsync() + 1) % 3;

        // With one member down, a write needs both others on disk, so their logs then record that "a" is committed.
        cluster.Kill(alone);
        await cluster.UntilAsync("the other two write", async () => await cluster.PutAsync((alone + 1) % 3, "b", "1") > 0);
        for (int i = 0; i < 3; i++)
        {
            cluster.Kill(i);
        }

        // A wiped member could only report state that is empty or older than what it reported before.
        cluster.Wipe(alone);
        cluster.Start(alone);
        string refusal = "";
        await cluster.UntilAsync("its port is open",
            async () => !(refusal = await StoreClient.RefusalAsync(cluster.Maintenance(alone).StatusAsync(
            new StatusRequest(), deadline: DateTime.UtcNow.AddSeconds(7), cancellationToken: Cancellation))).StartsWith("Unavailable: ",
                StringComparison.Ordinal));
        Assert.StartsWith("DeadlineExceeded", refusal, StringComparison.Ordinal);
        if (kind == StoreKind.Upstream)
        {
            return;
        }

        // Kapell still serves its HTTP health endpoint.
        using HttpClient web = new();
        HttpResponseMessage health = await web.GetAsync(new Uri(cluster.Url(alone) + "/health"), Cancellation);
        Assert.Contains("\"health\":\"false\"", await health.Content.ReadAsStringAsync(Cancellation), StringComparison.Ordinal);
        cluster.Kill(alone);

        // A member that still has its data serves serializable reads after waiting a few seconds for a leader.
        int second = (alone + 1) % 3;
        cluster.Start(second);
        await cluster.UntilAsync("it serves alone", async () => await cluster.GetAsync(second, "a", serializable: true) == "1");
        await cluster.UntilSaidAsync(second, "no leader after 5 s: serving what this member had");
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task A_learner_serves_only_status_and_serializable_reads(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 1);
        await cluster.PutAsync(0, "a", "1");
        int learner = cluster.Add();
        MemberAddRequest add = new() { PeerURLs = { cluster.PeerUrl(learner) }, IsLearner = true };
        await cluster.UntilAsync("the learner is taken in", async () =>
            (await cluster.Members(0).MemberAddAsync(add, cancellationToken: Cancellation)).Member is not null);
        cluster.Start(learner, "existing");
        await cluster.UntilAsync("it has the content", async () => await cluster.GetAsync(learner, "a", serializable: true) == "1");
        Assert.True((await cluster.StatusAsync(learner)).IsLearner);
        Assert.Equal(NotForLearners, await StoreClient.RefusalAsync(() => cluster.GetAsync(learner, "a")));
        Assert.Equal(NotForLearners, await StoreClient.RefusalAsync(() => cluster.PutAsync(learner, "a", "2")));
        Assert.Equal(NotForLearners, await StoreClient.RefusalAsync(cluster.Members(learner).MemberListAsync(new MemberListRequest())));
        Assert.Equal(NotForLearners,
            await StoreClient.RefusalAsync(cluster.Leases(learner).LeaseGrantAsync(new LeaseGrantRequest { TTL = 9 })));
        Assert.Equal(NotForLearners, await StoreClient.RefusalAsync(cluster.Maintenance(learner).AlarmAsync(new AlarmRequest())));
        using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> watch = cluster.Watch(learner).Watch(cancellationToken: Cancellation);
        Assert.Equal(NotForLearners, await StoreClient.RefusalAsync(() => watch.ResponseStream.MoveNext(Cancellation)));
        if (kind == StoreKind.Upstream)
        {
            // The installed etcd may predate snapshots from learners.
            return;
        }

        // Clients of 3.6 and later retry on another member when they get FailedPrecondition, etcd's code since 3.6.
        Metadata later = new() { { "client-api-version", "3.6.1" } };
        Assert.Equal(
            "FailedPrecondition: etcdserver: rpc not supported for learner",
            await StoreClient.RefusalAsync(cluster.Leases(learner).LeaseGrantAsync(new LeaseGrantRequest { TTL = 9 }, later)));
        Assert.Equal(
            "FailedPrecondition: etcdserver: rpc not supported for learner",
            await StoreClient.RefusalAsync(cluster.Kv(learner).RangeAsync(new RangeRequest { Key = ByteString.CopyFromUtf8("a") }, later)));
        using AsyncServerStreamingCall<SnapshotResponse> snapshot = cluster.Maintenance(learner).Snapshot(new SnapshotRequest(),
            cancellationToken: Cancellation);
        Assert.True(await snapshot.ResponseStream.MoveNext(Cancellation));
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task Force_new_cluster_makes_the_last_survivor_the_only_member(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        for (int i = 0; i < 20; i++)
        {
            await cluster.PutAsync(i % 3, $"k/{i}", $"{i}");
        }

        await cluster.ConvergesAsync();
        int last = (await cluster.LeaderAsync() + 1) % 3;
        ulong id = (await cluster.StatusAsync(last)).Header.MemberId;
        ulong clusterId = (await cluster.StatusAsync(last)).Header.ClusterId;
        for (int i = 0; i < 3; i++)
        {
            cluster.Kill(i);
        }

        cluster.Start(last, "new", "--force-new-cluster");
        await cluster.UntilAsync("it writes alone", async () => await cluster.PutAsync(last, "after", "1") > 0);
        Member alone = Assert.Single(
            (await cluster.Members(last).MemberListAsync(new MemberListRequest(), cancellationToken: Cancellation)).Members);
        Assert.Equal((id, clusterId), (alone.ID, (await cluster.StatusAsync(last)).Header.ClusterId));

        // etcd drops entries that this member did not yet know to be committed.
        string newest = kind == StoreKind.Kapell ? "19" : "0";
        Assert.Equal(newest, await cluster.GetAsync(last, "k/" + newest));

        // Restart with and without the flag: both are no-ops for a member that is already alone.
        foreach (string[] more in (string[][])[["--force-new-cluster"], []])
        {
            cluster.Kill(last);
            cluster.Start(last, "new", more);
            await cluster.UntilAsync("it is back", async () => await cluster.GetAsync(last, "after") == "1");
        }

        // The cluster can grow again.
        int second = cluster.Add();
        await cluster.UntilAsync("another one is taken in", async () => (await cluster.Members(last).MemberAddAsync(
            new MemberAddRequest { PeerURLs = { cluster.PeerUrl(second) } }, cancellationToken: Cancellation)).Members.Count == 2);
        cluster.StartJoining(second, last);
        await cluster.UntilAsync("it has everything", async () => await cluster.GetAsync(second, "k/" + newest) == newest);
    }

    [Fact]
    public async Task A_downgrade_is_refused_with_the_errors_of_etcd()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 1);
        Maintenance.MaintenanceClient maintenance = cluster.Maintenance(0);
        DowngradeRequest request = new() { Action = DowngradeRequest.Types.DowngradeAction.Validate, Version = "3.5.0" };
        Assert.Equal("InvalidArgument: etcdserver: invalid downgrade target version",
            await StoreClient.RefusalAsync(maintenance.DowngradeAsync(request)));
        request.Version = "three";
        Assert.Equal("InvalidArgument: etcdserver: wrong downgrade target version format",
            await StoreClient.RefusalAsync(maintenance.DowngradeAsync(request)));
        request.Version = "3.6";
        Assert.Contains("To move to etcd 3.6, restore a snapshot", await StoreClient.RefusalAsync(maintenance.DowngradeAsync(request)),
            StringComparison.Ordinal);
        request.Action = DowngradeRequest.Types.DowngradeAction.Cancel;
        Assert.Equal("FailedPrecondition: etcdserver: no inflight downgrade job",
            await StoreClient.RefusalAsync(maintenance.DowngradeAsync(request)));
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task A_write_that_timed_out_without_a_leader_is_not_applied_later(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        int alone = (await cluster.LeaderAsync() + 1) % 3;
        cluster.Kill((alone + 1) % 3);
        cluster.Kill((alone + 2) % 3);
        await cluster.UntilAsync("it knows that nobody leads", async () => (await cluster.StatusAsync(alone)).Leader == 0);
        PutRequest late = new() { Key = ByteString.CopyFromUtf8("late"), Value = ByteString.CopyFromUtf8("1") };
        string refusal = await StoreClient.RefusalAsync(
            cluster.Kv(alone).PutAsync(late, deadline: DateTime.UtcNow.AddMilliseconds(300), cancellationToken: Cancellation));
        Assert.Contains("deadline", refusal, StringComparison.OrdinalIgnoreCase);
        cluster.Start((alone + 1) % 3);
        await cluster.UntilAsync("writes are taken again", async () => await cluster.PutAsync(alone, "a", "2") > 0);
        RangeResponse found = await cluster.Kv(alone).RangeAsync(new RangeRequest { Key = late.Key }, cancellationToken: Cancellation);
        Assert.Empty(found.Kvs);
    }

    private static async Task BeginAsync(AsyncDuplexStreamingCall<WatchRequest, WatchResponse> watch)
    {
        await watch.RequestStream.WriteAsync(
            new WatchRequest { CreateRequest = new WatchCreateRequest { Key = ByteString.CopyFromUtf8("a") } }, Cancellation);
        Assert.True(await watch.ResponseStream.MoveNext(Cancellation) && watch.ResponseStream.Current.Created);
    }
}
