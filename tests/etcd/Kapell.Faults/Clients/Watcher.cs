using System.Diagnostics;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Faults.World;
using Kapell.Sim.Checks;
using Member = Kapell.Faults.World.Member;

namespace Kapell.Faults.Clients;

/// <summary>
/// Watches all keys of a round and resumes at another member whenever the stream breaks. Checks that events are ordered, unique and atomic
/// per revision, and that no progress notification is ahead of the events.
/// </summary>
internal sealed class Watcher(TestCluster cluster, History history, long firstRevision, Prng prng)
{
    private readonly List<Change> _changes = [];
    private readonly Dictionary<string, long> _deletions = [];
    private long _next = firstRevision;

    public IReadOnlyList<Change> Changes => _changes;

    /// <summary>The time at which each key's deletion was received, in <c>Stopwatch</c> ticks.</summary>
    public IReadOnlyDictionary<string, long> Deletions => _deletions;

    public int Resumed { get; private set; } = -1;

    /// <summary>Watches until the event for <c>lastKey</c> has arrived.</summary>
    /// <param name="only">If set, the only member to watch.</param>
    public async Task RunAsync(string lastKey, int? only, CancellationToken late)
    {
        while (_changes.Count == 0 || _changes[^1].Key != lastKey)
        {
            Resumed++;
            Member member = cluster.Members[only ?? prng.NextInt(0, cluster.Members.Count)];
            try
            {
                // Abandon the stream after a few seconds, as a client with keep-alives would abandon a dead connection.
                using CancellationTokenSource life = CancellationTokenSource.CreateLinkedTokenSource(late);
                life.CancelAfter(TimeSpan.FromSeconds(prng.NextInt(3, 9)));
                using AsyncDuplexStreamingCall<WatchRequest, WatchResponse> call = member.Watch.Watch(cancellationToken: life.Token);
                await FollowAsync(call, lastKey, life.Token); // A failure while the request is written throws IOException.
            }
            catch (Exception e) when (e is RpcException or IOException && !late.IsCancellationRequested)
            {
                await Task.Delay(20, late);
            }
            catch (OperationCanceledException) when (!late.IsCancellationRequested)
            {
                continue;
            }
        }
    }

    private async Task FollowAsync(AsyncDuplexStreamingCall<WatchRequest, WatchResponse> call, string lastKey,
        CancellationToken cancellation)
    {
        WatchCreateRequest create = new()
        {
            Key = TestCluster.Bytes(history.Prefix),
            RangeEnd = TestCluster.Bytes(history.Prefix[..^1] + (char)(history.Prefix[^1] + 1)),
            StartRevision = _next,
        };
        await call.RequestStream.WriteAsync(new WatchRequest { CreateRequest = create }, cancellation);
        while (await call.ResponseStream.MoveNext(cancellation))
        {
            WatchResponse response = call.ResponseStream.Current;
            if (response.Canceled)
            {
                throw cluster.Fail($"a watch from {_next} was cancelled: {response}");
            }

            Take(response);
            if (_changes.Count > 0 && _changes[^1].Key == lastKey)
            {
                return;
            }

            if (prng.Chance(0.02))
            {
                await call.RequestStream.WriteAsync(new WatchRequest { ProgressRequest = new WatchProgressRequest() }, cancellation);
            }
        }
    }

    private void Take(WatchResponse response)
    {
        if (response.Events.Count == 0 && !response.Created)
        {
            // A progress notification: all events up to its revision have been delivered.
            _next = Math.Max(_next, response.Header.Revision + 1);
        }

        long before = _next - 1;
        foreach (Event change in response.Events)
        {
            if (change.Kv.ModRevision <= before || change.Kv.ModRevision < _next - 1)
            {
                throw cluster.Fail($"a watch that has all up to {before} got {change.Kv.Key.ToStringUtf8()} of {change.Kv.ModRevision} "
                    + $"after {_next - 1}");
            }

            _next = change.Kv.ModRevision + 1;
            bool deleted = change.Type == Event.Types.EventType.Delete;
            string key = change.Kv.Key.ToStringUtf8();
            _changes.Add(new Change(change.Kv.ModRevision, key, deleted ? null : change.Kv.Value.ToStringUtf8()));
            if (deleted)
            {
                _deletions[key] = Stopwatch.GetTimestamp();
            }
        }
    }
}
