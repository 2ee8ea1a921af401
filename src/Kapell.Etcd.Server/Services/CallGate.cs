using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Grpc.Core;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Rpc.Http2;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// Judges calls before they reach their service. A learner serves next to nothing. A call with <c>hasleader: true</c> is refused after an
/// election timeout without a leader, and such streams end after three. A call with <c>kapell-cluster-id</c> is refused by other
/// clusters. etcd: api/v3rpc/interceptor.go
/// </summary>
internal sealed class CallGate(SharedStore shared, TimeSpan electionTimeout) : ICallGate, IAsyncDisposable
{
    /// <summary>The header in which a client says its version. etcd: rpctypes.MetadataClientAPIVersionKey</summary>
    public const string ClientVersion = "client-api-version";

    // How often in a row there was no leader, an election timeout apart. For calls: a follower of etcd believes for one to two timeouts in
    // a leader that is gone, ours for milliseconds. Just then the lost leader's clients come here, and etcd's clients end their watches for
    // good when they hear that there is no leader (clientv3: watch.go).
    private const int LooksThatRefuseCalls = 2;
    private const int LooksThatEndStreams = 3;
    private static readonly byte[] ClientVersionName = Encoding.ASCII.GetBytes(ClientVersion);

    // Range is judged by its service: a learner answers a serializable one.
    private static readonly HashSet<string> ServedByLearner =
        new(StringComparer.Ordinal) { "/etcdserverpb.KV/Range", "/etcdserverpb.Maintenance/Status", "/etcdserverpb.Maintenance/Snapshot" };

    private readonly ConcurrentDictionary<GrpcCall, bool> _streams = new();
    private ITimer? _timer;
    private volatile int _withoutLeader;

    public void Start() => _timer = shared.Time.CreateTimer(_ => Look(), null, electionTimeout, electionTimeout);

    /// <summary>Why the call is refused, or null.</summary>
    public Status? Judge(GrpcMethod method, Http2Stream stream) =>
        IsForAnotherCluster(stream) ? StatusOf(EtcdError.ClusterIdMismatch)
        : shared.Replica.IsLearner && !ServedByLearner.Contains(method.FullName)
            ? StatusOf(EtcdError.NotSupportedForLearner(stream.Find(ClientVersionName)?.ValueText))
        : _withoutLeader >= LooksThatRefuseCalls && shared.Replica.Raft.Leader.IsNone && WantsLeader(stream) ? StatusOf(EtcdError.NoLeader)
        : null;

    /// <summary>A call of a stream has begun.</summary>
    public void Begun(GrpcMethod method, GrpcCall call, Http2Stream stream)
    {
        if (method.IsStream && WantsLeader(stream))
        {
            _streams[call] = true;
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_timer is not null)
        {
            await _timer.DisposeAsync();
        }
    }

    private static bool WantsLeader(Http2Stream stream) => stream.Find("hasleader"u8)?.ValueText == "true";

    private bool IsForAnotherCluster(Http2Stream stream) => stream.Find("kapell-cluster-id"u8) is { } named
        && !(ulong.TryParse(named.ValueText, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong id)
            && id == shared.Replica.ClusterId);

    private static Status StatusOf(EtcdError error) => new(error.Code, error.Text);

    private void Look()
    {
        _withoutLeader = shared.Replica.Raft.Leader.IsNone ? _withoutLeader + 1 : 0;
        foreach (GrpcCall call in _streams.Keys)
        {
            if (_withoutLeader >= LooksThatEndStreams)
            {
                call.Refuse(StatusOf(EtcdError.NoLeader));
            }

            if (call.IsOver)
            {
                _streams.TryRemove(call, out _);
            }
        }
    }
}
