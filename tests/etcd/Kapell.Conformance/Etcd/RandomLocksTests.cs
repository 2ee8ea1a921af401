using Google.Protobuf;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Protocol.Elections;
using Kapell.Etcd.Protocol.Locks;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>
/// Differential test of the lock and election services: Kapell and etcd get the same random calls, with few names and leases, stale keys
/// and keys deleted by others. Results, blocking, errors and the stored keys must match after every call.
/// </summary>
public sealed class RandomLocksTests
{
    private const int Calls = 150;

    // A call counts as blocked if it has not returned this long after its key was queued behind an older one.
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(150);
    private static readonly TimeSpan CallMax = TimeSpan.FromSeconds(30);
    private static readonly long[] LeaseIds = [0x11, 0x12, 0x13, 0x99];
    private static readonly string[] Names = ["lock", "vote", "lock/a"];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Both_answer_alike(ulong seed)
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        using StoreClient ours = new(await StoreProcess.StartAsync(StoreKind.Kapell, cancellation));
        using StoreClient theirs = new(await StoreProcess.StartAsync(StoreKind.Upstream, cancellation));
        Maker maker = new(new Prng(seed));
        for (int i = 0; i < Calls; i++)
        {
            IMessage request = maker.Next();
            (string expected, IMessage? answer) = await AskAsync(theirs, request);
            Assert.Equal($"{i} {request}: {expected}", $"{i} {request}: {(await AskAsync(ours, request)).Text}");
            maker.Remember(answer);
            (string theirContent, string ourContent) = await ContentsAsync(theirs, ours, request);
            Assert.Equal($"{i} {request}: {theirContent}", $"{i} {request}: {ourContent}");
        }
    }

    private static async Task<(string Text, IMessage? Answer)> AskAsync(StoreClient store, IMessage request)
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        late.CancelAfter(CallMax);
        Task<(string Text, IMessage? Answer)> call = CallAsync(store, request, late);
        await Wait.UntilAsync(async () => call.IsCompleted || await IsQueuedAsync(store, request));
        late.CancelAfter(Patience);
        return await call;
    }

    /// <summary>True if the key of a lock or campaign request exists and is not the oldest one under its name.</summary>
    private static async Task<bool> IsQueuedAsync(StoreClient store, IMessage request) => request switch
    {
        LockRequest call => await IsQueuedAsync(store, call.Name.ToStringUtf8(), call.Lease),
        CampaignRequest call => await IsQueuedAsync(store, call.Name.ToStringUtf8(), call.Lease),
        _ => false,
    };

    private static async Task<bool> IsQueuedAsync(StoreClient store, string name, long lease)
    {
        RangeResponse queue = await store.RangeAsync(
            new RangeRequest { Key = StoreClient.Bytes(name + "/"), RangeEnd = StoreClient.Bytes(name + "0") });
        return queue.Kvs.OrderBy(static k => k.CreateRevision).Skip(1).Any(k => k.Key.ToStringUtf8() == $"{name}/{lease:x}");
    }

    private static async Task<(string Text, IMessage? Answer)> CallAsync(StoreClient store, IMessage request, CancellationTokenSource late)
    {
        try
        {
            IMessage answer = request switch
            {
                LockRequest call => await store.Locks.LockAsync(call, cancellationToken: late.Token),
                UnlockRequest call => await store.Locks.UnlockAsync(call, cancellationToken: late.Token),
                CampaignRequest call => await store.Elections.CampaignAsync(call, cancellationToken: late.Token),
                ProclaimRequest call => await store.Elections.ProclaimAsync(call, cancellationToken: late.Token),
                ResignRequest call => await store.Elections.ResignAsync(call, cancellationToken: late.Token),
                LeaderRequest call => await store.Elections.LeaderAsync(call, cancellationToken: late.Token),
                LeaseGrantRequest call => await store.Leases.LeaseGrantAsync(call, cancellationToken: late.Token),
                LeaseRevokeRequest call => await store.Leases.LeaseRevokeAsync(call, cancellationToken: late.Token),
                DeleteRangeRequest call => await store.Kv.DeleteRangeAsync(call, cancellationToken: late.Token),
                _ => throw new ArgumentException(request.ToString()),
            };
            return (answer.ToString()!, answer);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Cancelled && late.IsCancellationRequested)
        {
            TestContext.Current.CancellationToken.ThrowIfCancellationRequested();
            return ("waits", null);
        }
        catch (RpcException e)
        {
            return ($"{e.StatusCode} {e.Status.Detail}", null);
        }
    }

    /// <summary>Returns the keys of both stores, after cancelled waiters have had time to delete their keys.</summary>
    private static async Task<(string Theirs, string Ours)> ContentsAsync(StoreClient theirs, StoreClient ours, IMessage request)
    {
        ByteString all = StoreClient.Bytes("\0");
        RangeRequest everything = new() { Key = all, RangeEnd = all };

        // The contents are also equal while both stores still have the waiter's key.
        await Wait.UntilAsync(async () => !await IsQueuedAsync(theirs, request));
        return await Wait.ForAsync(
            async () => (Theirs: (await theirs.RangeAsync(everything)).ToString(), Ours: (await ours.RangeAsync(everything)).ToString()),
            static contents => contents.Theirs == contents.Ours,
            what: $"the same keys after {request}");
    }

    private sealed class Maker(Prng prng)
    {
        private readonly List<ByteString> _locks = [StoreClient.Bytes("lock/11"), StoreClient.Bytes("nobody"), ByteString.Empty];
        private readonly List<LeaderKey?> _leaders = [null, new LeaderKey()];

        public IMessage Next() => prng.NextInt(0, 100) switch
        {
            < 25 => new LockRequest { Name = Name(), Lease = One(LeaseIds) },
            < 40 => new UnlockRequest { Key = One(_locks) },
            < 60 => new CampaignRequest { Name = Name(), Lease = One(LeaseIds), Value = Value() },
            < 68 => new ProclaimRequest { Leader = Leader(), Value = Value() },
            < 76 => new ResignRequest { Leader = Leader() },
            < 82 => new LeaderRequest { Name = Name() },
            < 92 => new LeaseGrantRequest { ID = One(LeaseIds), TTL = 3600 },
            < 96 => new LeaseRevokeRequest { ID = One(LeaseIds) },
            _ => new DeleteRangeRequest { Key = Name(), RangeEnd = StoreClient.Bytes("w") },
        };

        public void Remember(IMessage? answer)
        {
            switch (answer)
            {
                case LockResponse held: _locks.Add(held.Key); break;
                case CampaignResponse won: _leaders.Add(won.Leader); break;
            }
        }

        private T One<T>(IReadOnlyList<T> choices) => choices[prng.NextInt(0, choices.Count)];

        private ByteString Name() => StoreClient.Bytes(prng.NextInt(0, 20) == 0 ? "" : One(Names));

        private ByteString Value() => StoreClient.Bytes(One(["", "1", "2"]));

        private LeaderKey? Leader()
        {
            LeaderKey? leader = One(_leaders)?.Clone();
            if (leader is not null && prng.NextInt(0, 5) == 0)
            {
                leader.Rev--;
            }

            return leader;
        }
    }
}
