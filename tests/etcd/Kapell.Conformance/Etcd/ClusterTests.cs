using System.Diagnostics;
using System.Globalization;
using System.Net;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Tests the guarantees of a three-member cluster while members join, leave and crash.</summary>
[Trait("Members", "own")]
public sealed class ClusterTests
{
    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Members_find_each_other_when_all_of_them_have_new_addresses()
    {
        string directory = StoreProcess.NewDirectory(), addresses = Path.Combine(directory, "peers");
        using (StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, "--peer-addresses-file", addresses))
        {
            await cluster.PutAsync(0, "k", "before");
            for (int i = 0; i < 3; i++)
            {
                cluster.Kill(i);
                cluster.Move(i);
            }

            for (int i = 0; i < 3; i++)
            {
                cluster.Start(i);
            }

            // The file omits the first member's new address: that member dials the others and announces it.
            await File.WriteAllTextAsync(addresses, $"{cluster.PeerUrl(1)}\n{cluster.PeerUrl(2)}\n", Cancellation);
            await cluster.LeaderAsync();
            await cluster.UntilAsync("the last member knows the leader", async () => (await cluster.StatusAsync(2)).Leader != 0);
            Assert.Equal("before", await cluster.GetAsync(2, "k"));
            await cluster.PutAsync(0, "k", "after");
            await cluster.ConvergesAsync();
        }

        Directory.Delete(directory, recursive: true);
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task No_acknowledged_write_is_lost_when_the_leader_dies(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        for (int i = 0; i < 3; i++)
        {
            await cluster.PutAsync(i, $"from/{i}", "1");
        }

        Assert.Equal("1", await cluster.GetAsync(0, "from/2"));
        int leader = await cluster.LeaderAsync();
        int other = (leader + 1) % 3;
        long lease = (await cluster.Leases(other).LeaseGrantAsync(new LeaseGrantRequest { TTL = 60 }, cancellationToken: Cancellation)).ID;
        using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> watch = cluster.Watch(other).Watch(cancellationToken: Cancellation);
        await watch.RequestStream.WriteAsync(
            new WatchRequest { CreateRequest = new WatchCreateRequest { Key = ByteString.CopyFromUtf8("k/"),
                RangeEnd = ByteString.CopyFromUtf8("k0") } }, Cancellation);
        Assert.True(await watch.ResponseStream.MoveNext(Cancellation) && watch.ResponseStream.Current.Created);
        List<string> acknowledged = [];
        for (int i = 0; acknowledged.Count < 60; i++)
        {
            if (i == 20)
            {
                cluster.Kill(leader);
            }

            try
            {
                await cluster.PutAsync(other, $"k/{i:d4}", "v");
                acknowledged.Add($"k/{i:d4}");
            }
            catch (RpcException)
            {
                // The write was not acknowledged, so its outcome is unknown.
                continue;
            }
        }

        // A watch on a surviving member delivers every acknowledged write, in order.
        HashSet<string> missing = [.. acknowledged];
        long last = 0;
        while (missing.Count > 0)
        {
            Assert.True(await watch.ResponseStream.MoveNext(Cancellation));
            foreach (Event change in watch.ResponseStream.Current.Events)
            {
                Assert.True(change.Kv.ModRevision > last);
                last = change.Kv.ModRevision;
                missing.Remove(change.Kv.Key.ToStringUtf8());
            }
        }

        cluster.Start(leader);
        await cluster.ConvergesAsync();
        foreach (string key in acknowledged)
        {
            Assert.Equal("v", await cluster.GetAsync(leader, key));
        }

        // Leases survive the leader change, and any member reports their TTL.
        LeaseTimeToLiveResponse life = await cluster.Leases(leader).LeaseTimeToLiveAsync(new LeaseTimeToLiveRequest { ID = lease },
            cancellationToken: Cancellation);
        Assert.InRange(life.TTL, 1, 60);
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task Leases_are_kept_alive_through_any_member(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        long[] leases = new long[40];
        for (int i = 0; i < leases.Length; i++)
        {
            leases[i] = (await cluster.Leases(i % 3).LeaseGrantAsync(new LeaseGrantRequest { TTL = 60 + i },
                cancellationToken: Cancellation)).ID;
        }

        int leader = await cluster.LeaderAsync();
        for (int node = 0; node < 3; node++)
        {
            int here = node;
            ulong self = (await cluster.StatusAsync(node)).Header.MemberId;

            // Renew all leases concurrently, including one that does not exist.
            long[] asked = [.. leases, 0x77];
            LeaseKeepAliveResponse[] kept = await Task.WhenAll(asked.Select(id => KeepAliveAsync(cluster, here, id)));
            Assert.Equal(asked.Zip([.. leases.Select(static (_, i) => 60L + i), 0L]), kept.Select(static k => (k.ID, k.TTL)));
            Assert.All(kept, k => Assert.Equal((self, true), (k.Header.MemberId, k.Header.Revision > 0)));
        }

        // The next leader renews the leases too.
        cluster.Kill(leader);
        int other = (leader + 1) % 3;
        long begun = Environment.TickCount64;
        while (true)
        {
            try
            {
                Assert.Equal(60, (await KeepAliveAsync(cluster, other, leases[0])).TTL);
                break;
            }
            catch (RpcException) when (Environment.TickCount64 - begun < 30_000)
            {
                continue; // No leader is elected yet.
            }
        }
    }

    /// <summary>
    /// Renewals in flight to a frozen leader, and those queued behind them, are retried at the next leader without waiting for a timeout.
    /// </summary>
    [Fact]
    public async Task A_frozen_leader_does_not_block_renewals()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3);
        int leader = await cluster.LeaderAsync();
        int other = (leader + 1) % 3;
        long lease = (await cluster.Leases(other).LeaseGrantAsync(new LeaseGrantRequest { TTL = 60 }, cancellationToken: Cancellation)).ID;
        Assert.Equal(60, (await KeepAliveAsync(cluster, other, lease)).TTL);
        cluster.Freeze(leader);
        Stopwatch watch = Stopwatch.StartNew();
        LeaseKeepAliveResponse[] kept = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => KeepAliveAsync(cluster, other, lease)));
        Assert.All(kept, static k => Assert.Equal(60, k.TTL));
        Assert.InRange(watch.Elapsed, TimeSpan.Zero, TimeSpan.FromSeconds(4.5));
    }

    /// <summary>
    /// During a rolling upgrade, older members forward renewals by HTTP requests, because they lack the stream messages for that.
    /// </summary>
    [Fact]
    public async Task Older_members_forward_renewals_over_HTTP()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3);
        int leader = await cluster.LeaderAsync();
        int other = (leader + 1) % 3;
        long lease = (await cluster.Leases(other).LeaseGrantAsync(new LeaseGrantRequest { TTL = 60 }, cancellationToken: Cancellation)).ID;
        ulong from = (await cluster.StatusAsync((leader + 2) % 3)).Header.MemberId;
        LeasesRenewal two = new() { Ids = { lease, 0x77 } };
        (HttpStatusCode code, byte[] body) = await AskPeerAsync(cluster, leader, "/kapell/leases", two, from);
        Assert.Equal(HttpStatusCode.OK, code);
        Assert.Equal([60, 0], LeasesRenewed.Parser.ParseFrom(body).Ttls);
        (code, body) = await AskPeerAsync(cluster, leader, "/leases", new LeaseKeepAliveRequest { ID = lease }, from);
        Assert.Equal((HttpStatusCode.OK, 60), (code, LeaseKeepAliveResponse.Parser.ParseFrom(body).TTL));

        // A follower refuses the request, and so does the leader if the cluster ID is wrong.
        (code, body) = await AskPeerAsync(cluster, other, "/kapell/leases", two, from);
        Assert.Equal((HttpStatusCode.Conflict, "etcdserver: not leader"), (code, System.Text.Encoding.UTF8.GetString(body)));
        foreach (string path in (string[])["/kapell/leases", "/leases", "/leases/internal", $"/members/promote/{from:x}"])
        {
            (code, _) = await AskPeerAsync(cluster, leader, path, new LeaseKeepAliveRequest { ID = lease }, from, clusterMore: 1);
            Assert.Equal((path, HttpStatusCode.PreconditionFailed), (path, code));
        }
    }

    private static async Task<(HttpStatusCode Code, byte[] Body)> AskPeerAsync(
        StoreCluster cluster, int node, string path, IMessage request, ulong from, ulong clusterMore = 0)
    {
        ResponseHeader self = (await cluster.StatusAsync(node)).Header;
        using HttpClient client = new();
        using ByteArrayContent content = new(request.ToByteArray());
        content.Headers.Add("X-Etcd-Cluster-ID", (self.ClusterId + clusterMore).ToString("x", CultureInfo.InvariantCulture));
        content.Headers.Add("X-Server-From", from.ToString("x", CultureInfo.InvariantCulture));
        content.Headers.Add("X-Raft-To", self.MemberId.ToString("x", CultureInfo.InvariantCulture));
        using HttpResponseMessage response = await client.PostAsync(cluster.PeerUrl(node) + path, content, Cancellation);
        return (response.StatusCode, await response.Content.ReadAsByteArrayAsync(Cancellation));
    }

    private static async Task<LeaseKeepAliveResponse> KeepAliveAsync(StoreCluster cluster, int node, long id)
    {
        using AsyncDuplexStreamingCall<LeaseKeepAliveRequest, LeaseKeepAliveResponse> call = cluster.Leases(node)
            .LeaseKeepAlive(cancellationToken: Cancellation);
        await call.RequestStream.WriteAsync(new LeaseKeepAliveRequest { ID = id }, Cancellation);
        Assert.True(await call.ResponseStream.MoveNext(Cancellation));
        return call.ResponseStream.Current;
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task A_minority_serves_only_serializable_reads(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        await cluster.PutAsync(0, "a", "1");
        await cluster.ConvergesAsync();
        int leader = await cluster.LeaderAsync();
        int survivor = (leader + 1) % 3;
        cluster.Kill(leader);
        cluster.Kill((leader + 2) % 3);
        Assert.Equal("1", await cluster.GetAsync(survivor, "a", serializable: true));
        RpcException write = await Assert.ThrowsAsync<RpcException>(() => cluster.PutAsync(survivor, "a", "2"));
        RpcException read = await Assert.ThrowsAsync<RpcException>(() => cluster.GetAsync(survivor, "a"));
        Assert.Equal((StatusCode.Unavailable, StatusCode.Unavailable), (write.StatusCode, read.StatusCode));
        cluster.Start(leader);
        cluster.Start((leader + 2) % 3);
        await cluster.UntilAsync("writes are taken again", async () =>
        {
            await cluster.PutAsync(survivor, "b", "3");
            return true;
        });
        await cluster.ConvergesAsync();
        Assert.Equal("3", await cluster.GetAsync(leader, "b"));
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task Members_join_as_learners_and_are_removed_permanently(StoreKind kind)
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(kind, 3);
        await cluster.PutAsync(0, "a", "1");
        int leader = await cluster.LeaderAsync();
        Cluster.ClusterClient members = cluster.Members(leader);
        int fourth = cluster.Add();
        MemberAddRequest add = new() { PeerURLs = { cluster.PeerUrl(fourth) }, IsLearner = true };

        // Membership changes are refused for a few seconds after startup, until the peer connections have been up long enough.
        Assert.Equal("Unavailable: etcdserver: unhealthy cluster", await StoreClient.RefusalAsync(members.MemberAddAsync(add)));
        MemberAddResponse added = new();
        await cluster.UntilAsync("the learner is taken in", async () =>
        {
            added = await members.MemberAddAsync(add, cancellationToken: Cancellation);
            return true;
        });
        ulong id = added.Member.ID;
        Assert.Equal(4, added.Members.Count);
        // etcd derives the member ID from the peer URLs and the time in seconds, so a repeat within one second has the same ID.
        string again = await StoreClient.RefusalAsync(members.MemberAddAsync(add));
        Assert.Contains(again, (string[])["FailedPrecondition: etcdserver: Peer URLs already exists",
            "FailedPrecondition: etcdserver: member ID already exist"]);
        MemberAddRequest second = new() { PeerURLs = { "http://127.0.0.1:1" }, IsLearner = true };
        Assert.Equal("FailedPrecondition: etcdserver: too many learner members in cluster",
            await StoreClient.RefusalAsync(members.MemberAddAsync(second)));
        Assert.Equal(
            "FailedPrecondition: etcdserver: can only promote a learner member which is in sync with leader",
            await StoreClient.RefusalAsync(members.MemberPromoteAsync(new MemberPromoteRequest { ID = id })));
        Assert.Equal("NotFound: etcdserver: member not found",
            await StoreClient.RefusalAsync(members.MemberRemoveAsync(new MemberRemoveRequest { ID = 12345 })));
        cluster.Start(fourth, "existing");
        await cluster.UntilAsync("the learner is promoted", async () =>
        {
            await members.MemberPromoteAsync(new MemberPromoteRequest { ID = id }, cancellationToken: Cancellation);
            return true;
        });
        Assert.Equal(
            "FailedPrecondition: etcdserver: can only promote a learner member",
            await StoreClient.RefusalAsync(members.MemberPromoteAsync(new MemberPromoteRequest { ID = id })));

        // The new member may vote before its client port is open.
        await cluster.UntilAsync("the new member serves", async () => await cluster.GetAsync(fourth, "a") == "1");
        await cluster.Maintenance(leader).MoveLeaderAsync(new MoveLeaderRequest { TargetID = id }, cancellationToken: Cancellation);
        Assert.Equal(fourth, await cluster.LeaderAsync());
        Assert.Equal(
            "FailedPrecondition: etcdserver: not leader",
            await StoreClient.RefusalAsync(cluster.Maintenance(leader).MoveLeaderAsync(new MoveLeaderRequest { TargetID = id })));
        await cluster.Members((leader + 1) % 3).MemberRemoveAsync(new MemberRemoveRequest { ID = id }, cancellationToken: Cancellation);
        await cluster.ExitAsync(fourth);
        cluster.Kill(fourth);
        await cluster.UntilAsync("the others go on", async () =>
        {
            await cluster.PutAsync(leader, "b", "2");
            return true;
        });
        await cluster.ConvergesAsync();
    }

    [Fact]
    public async Task A_learner_that_has_caught_up_is_promoted_automatically_when_enabled()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, "--auto-promote-learners", "--auto-promote-after",
            "2s");
        await cluster.PutAsync(0, "a", "1");
        int leader = await cluster.LeaderAsync();
        int fourth = cluster.Add();
        MemberAddRequest add = new() { PeerURLs = { cluster.PeerUrl(fourth) }, IsLearner = true };
        ulong id = 0;
        await cluster.UntilAsync("the learner is taken in", async () =>
            (id = (await cluster.Members(leader).MemberAddAsync(add, cancellationToken: Cancellation)).Member.ID) > 0);
        cluster.Start(fourth, "existing");
        await cluster.UntilAsync("the learner votes", async () =>
            (await cluster.Members(leader).MemberListAsync(new MemberListRequest(), cancellationToken: Cancellation)).Members.Any(
                m => m.ID == id && !m.IsLearner));
        await cluster.UntilSaidAsync(await cluster.LeaderAsync(), "has caught up and becomes a voter");
    }

    [Fact]
    public async Task A_dead_voter_is_replaced_by_one_command_that_can_be_interrupted()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, "--min-voters", "3");
        await cluster.PutAsync(0, "a", "1");
        int dead = (await cluster.LeaderAsync() + 1) % 3;
        int alive = (dead + 1) % 3;
        string[] replace =
        [
            "member", "replace", $"n{dead}", "--endpoints", $"{cluster.Url(dead)},{cluster.Url(alive)},{cluster.Url((dead + 2) % 3)}",
            "--peer-urls",
        ];
        int fresh = cluster.Add();
        (int code, string said) = await ProgramRun.CompleteAsync(Programs.Kapell, [.. replace, cluster.PeerUrl(fresh)], "", Cancellation);
        Assert.Equal(1, code);
        Assert.Contains("it is not dead", said, StringComparison.Ordinal);
        ulong deadId = (await cluster.StatusAsync(dead)).Header.MemberId;
        cluster.Kill(dead);
        await cluster.LeaderAsync();
        (code, said) = await ProgramRun.CompleteAsync(Programs.Kapell, [.. replace, cluster.PeerUrl(fresh), "--min-voters", "4"], "",
            Cancellation);
        Assert.Equal(1, code);
        Assert.Contains("3 voting members, fewer than --min-voters=4", said, StringComparison.Ordinal);

        // An unhealthy cluster refuses a learner that is not marked as a replacement, as etcd does.
        MemberAddRequest learner = new() { PeerURLs = { "http://127.0.0.1:1" }, IsLearner = true };
        Assert.Equal("Unavailable: etcdserver: unhealthy cluster",
            await StoreClient.RefusalAsync(cluster.Members(alive).MemberAddAsync(learner)));

        // The command times out while it waits for the new member; it can safely be run again.
        (code, said) = await ProgramRun.CompleteAsync(Programs.Kapell, [.. replace, cluster.PeerUrl(fresh), "--timeout", "4s"], "",
            Cancellation);
        Assert.Equal(1, code);
        Assert.Contains("the same command takes it up again", said, StringComparison.Ordinal);
        await cluster.UntilAsync("the others go on", async () => await cluster.PutAsync(alive, "b", "2") > 0);

        // The members enforce --min-voters too.
        string refused = await StoreClient.RefusalAsync(cluster.Members(alive).MemberRemoveAsync(new MemberRemoveRequest { ID = deadId }));
        Assert.Contains("fewer than --min-voters=3", refused, StringComparison.Ordinal);
        cluster.Start(fresh, "existing");
        (code, said) = await ProgramRun.CompleteAsync(Programs.Kapell, [.. replace, cluster.PeerUrl(fresh)], "", Cancellation);
        Assert.True(code == 0, said);
        MemberListResponse members = await cluster.Members(alive).MemberListAsync(new MemberListRequest(), cancellationToken: Cancellation);
        Assert.Equal(3, members.Members.Count(static m => !m.IsLearner));
        Assert.DoesNotContain(members.Members, m => m.ID == deadId);
        await cluster.ConvergesAsync();
    }

    [Theory]
    [MemberData(nameof(StorePair.Both), MemberType = typeof(StorePair))]
    public async Task The_member_ID_is_checked_before_the_peer_URLs(StoreKind kind)
    {
        using StoreClient store = new(await StoreProcess.StartAsync(kind, Cancellation));
        const string unknown = "NotFound: etcdserver: member not found";
        Assert.Equal(unknown, await StoreClient.RefusalAsync(store.Cluster.MemberUpdateAsync(new MemberUpdateRequest { ID = 1 })));
        Assert.Equal(unknown, await StoreClient.RefusalAsync(
            store.Cluster.MemberUpdateAsync(new MemberUpdateRequest { ID = 1, PeerURLs = { "nonsense" } })));
        Assert.Equal(unknown, await StoreClient.RefusalAsync(store.Cluster.MemberRemoveAsync(new MemberRemoveRequest { ID = 1 })));
        Assert.Equal(unknown, await StoreClient.RefusalAsync(store.Cluster.MemberPromoteAsync(new MemberPromoteRequest { ID = 1 })));
        Assert.Equal("InvalidArgument: etcdserver: given member URLs are invalid",
            await StoreClient.RefusalAsync(store.Cluster.MemberAddAsync(new MemberAddRequest())));
    }

    [Fact]
    public async Task A_directory_with_another_cluster_token_is_refused()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 1, "--initial-cluster-token", "one");
        await cluster.PutAsync(0, "a", "1");
        cluster.Kill(0);
        cluster.Start(0, "new", "--initial-cluster-token", "another");
        Assert.NotEqual(0, await cluster.ExitAsync(0));
        Assert.Contains("founded with --initial-cluster-token=one, not another", cluster.Said(0), StringComparison.Ordinal);
        cluster.Kill(0);
        cluster.Start(0);
        await cluster.UntilAsync("with its own it runs", async () => await cluster.GetAsync(0, "a") == "1");
    }

    [Fact]
    public async Task A_member_far_behind_is_sent_a_checkpoint()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, "--snapshot-count", "100",
            "--experimental-snapshot-catchup-entries", "50");
        int leader = await cluster.LeaderAsync();
        int behind = (leader + 1) % 3;
        cluster.Kill(behind);

        // Write more entries than the leader retains in memory.
        await Parallel.ForEachAsync(Enumerable.Range(0, 2000),
            new ParallelOptions { MaxDegreeOfParallelism = 64, CancellationToken = Cancellation }, async (i, _) =>
            await cluster.PutAsync(leader, $"k/{i % 500}", $"{i}"));
        cluster.Start(behind);
        await cluster.UntilAsync("the checkpoint is installed", () =>
            Task.FromResult(cluster.Said(behind).Contains("replaced the store", StringComparison.Ordinal)));
        await cluster.ConvergesAsync();
        cluster.Kill(behind);
        cluster.Start(behind);
        await cluster.UntilAsync("it is back", async () => await cluster.GetAsync(behind, "k/1") is not null);
        await cluster.ConvergesAsync();
    }

    [Fact]
    public async Task An_initial_member_that_lost_its_data_cannot_bootstrap_again()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3);
        await cluster.PutAsync(0, "a", "1");
        int leader = await cluster.LeaderAsync();
        int lost = (leader + 1) % 3;
        cluster.Kill(lost);
        cluster.Wipe(lost);
        cluster.Start(lost);
        Assert.NotEqual(0, await cluster.ExitAsync(lost));
        Assert.Contains("has already been bootstrapped", cluster.Said(lost), StringComparison.Ordinal);
        await cluster.PutAsync(leader, "a", "2");
    }
}
