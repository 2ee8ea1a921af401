using Grpc.Core;
using Kapell.Consul.Tables;
using Kapell.Etcd.Client;
using Kapell.Etcd.Client.Members;
using Kapell.Etcd.Rpc.Shortcut;
using Kapell.Etcd.Server.Embedded;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Replication;

/// <summary>A server's copy of the state. It follows the store's local member, and writes while that member is the Raft leader.</summary>
internal sealed class Replica : IDisposable
{
    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(250), FirstPoll = TimeSpan.FromMilliseconds(20);
    private readonly EtcdClient _store;
    private readonly Waiters _waiters;
    private readonly string _datacenter;
    private readonly Action<Draft> _prepare;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly TaskCompletionSource _answered = new();
    private volatile Term? _term;
    private volatile EtcdStatus? _status;
    private long _leaderSeen;

    /// <param name="prepare">The first write of each term.</param>
    public Replica(EtcdClientOptions options, EmbeddedMember local, Waiters waiters, string datacenter, Action<Draft> prepare,
        TimeProvider time, ILogger log)
    {
        Local = local;
        _leaderSeen = time.GetTimestamp();
        (_datacenter, _prepare, _time, _log) = (datacenter, prepare, time, log);
        _store = new EtcdClient(options with { Shortcut = (member, tls) => new GrpcShortcut(member, tls, time) }, time);
        Members = new ClusterAccess(options with { CallTimeout = TimeSpan.FromSeconds(3) }, time);
        (_waiters, Holder) = (waiters, new MirrorHolder(_store, waiters, time));
    }

    /// <summary>How long a failed agent's node stays in the catalog; null for the default.</summary>
    public TimeSpan? ReconnectTimeout { get; set; }

    /// <summary>Gives the state with which this server, as the leader, fills an empty store; null for none.</summary>
    public Func<State?> FirstState { get; set; } = static () => null;

    public MirrorHolder Holder { get; }

    public EmbeddedMember Local { get; }

    public ClusterAccess Members { get; }

    /// <summary>The local member's last status; null while it does not answer.</summary>
    public EtcdStatus? Status => _status;

    /// <summary>Completes when the local member first answers.</summary>
    public Task Answered => _answered.Task;

    /// <summary>Null unless this server leads.</summary>
    public Term? Term => _term;

    /// <summary>True if the local member knows a leader, and that leader's server has taken over the head.</summary>
    public bool KnowsLeader => _status is { Leader: > 0 } status && status.Leader == Holder.Current?.Head.Leader;

    /// <summary>How long ago the local member last knew a leader.</summary>
    public TimeSpan SinceLeader => _status is { Leader: > 0 } ? TimeSpan.Zero : _time.GetElapsedTime(Volatile.Read(ref _leaderSeen));

    /// <exception cref="InvalidDataException">The store holds an unknown format.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                if (await FollowUntilLeaderAsync(stopping) is { } member)
                {
                    await LeadAsync(member, stopping);
                }
            }
            catch (EtcdException e)
            {
                Log.Failed(_log, "a call to the store", e.Kind == EtcdErrorKind.NoSpace ? Term.NoSpace : e.Message);
                if (e.Kind == EtcdErrorKind.Compacted)
                {
                    Holder.Publish(null, null);
                }

                await Task.Delay(Poll * 4, _time, stopping);
            }
        }
    }

    public void Dispose()
    {
        _store.Dispose();
        Members.Dispose();
    }

    /// <returns>The member's ID once it is the Raft leader and the mirror is current; null to start again.</returns>
    private async Task<ulong?> FollowUntilLeaderAsync(CancellationToken stopping)
    {
        if (await PollAsync(stopping) is not null && Holder.Current is null)
        {
            Holder.Publish(await StoreLayout.LoadAsync(_store, Local, stopping), null);
        }

        if (_status is null || Holder.Current is null)
        {
            await Task.Delay(FirstPoll, _time, stopping);
            return null;
        }

        using CancellationTokenSource following = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        Task watching = WatchAsync(following.Token);
        ulong? leader = null;
        try
        {
            while (!watching.IsCompleted && leader is null && await PollAsync(stopping) is { } status)
            {
                leader = status.Leader == status.Member && await Holder.ConfirmAsync(trustsLease: false) ? status.Member : null;
                await Task.WhenAny(watching, Task.Delay(leader is null ? Poll : TimeSpan.Zero, _time, stopping));
            }
        }
        finally
        {
            await following.CancelAsync();
            await watching;
        }

        return Holder.Current is null ? null : leader;
    }

    private async Task WatchAsync(CancellationToken cancellation)
    {
        try
        {
            await using IEtcdWatch watch = _store.Watch(StoreLayout.Prefix, Holder.Current!.Revision + 1, progressNotify: false);
            await foreach (EtcdWatchBatch batch in watch.ReadAllAsync(cancellation))
            {
                List<string> changed = [];
                Mirror? next = StoreLayout.Apply(Holder.Current!, Local, batch.Events, changed);
                Holder.Publish(next, next is null ? null : changed);
                if (next is null)
                {
                    return;
                }
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // This server is about to lead, or stops.
        }
    }

    private async Task LeadAsync(ulong member, CancellationToken stopping)
    {
        using CancellationTokenSource leading = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        Term term = new(_store, Local, Holder, member, _datacenter, ReconnectTimeout, _time);
        State? first = Holder.Current is { State.Rows.Count: 0 } ? FirstState() : null;
        Task filled = first is null ? Task.CompletedTask : term.ReplaceAsync(_ => first);
        Task prepared = Task.WhenAll(filled, term.WriteAsync(_prepare)), writing = term.RunAsync(leading.Token);
        _term = term;
        Log.Notice(_log, "this server is the leader");
        try
        {
            Task timers = prepared;
            for (long last = _time.GetTimestamp(); !writing.IsCompleted && (await PollAsync(stopping))?.Leader == member;)
            {
                if (timers.IsCompleted)
                {
                    ReportFault(timers);
                    (timers, last) = (term.StepTimersAsync(_time.GetElapsedTime(last)), _time.GetTimestamp());
                }

                await Task.WhenAny(writing, Task.Delay(Poll, _time, stopping));
            }
        }
        finally
        {
            _term = null;
            await leading.CancelAsync();
            await writing.ConfigureAwait(writing.IsFaulted ? ConfigureAwaitOptions.None : ConfigureAwaitOptions.SuppressThrowing);
        }

        Log.Notice(_log, "this server is no longer the leader");
    }

    private void ReportFault(Task timers)
    {
        if (timers.Exception?.InnerException is { } fault)
        {
            Log.Failed(_log, "expiring sessions and agents", fault.Message);
        }
    }

    private async Task<EtcdStatus?> PollAsync(CancellationToken stopping)
    {
        bool hadLeader = _status is { Leader: > 0 };
        try
        {
            _status = await Members.StatusAsync(stopping);
            _answered.TrySetResult();
        }
        catch (RpcException)
        {
            stopping.ThrowIfCancellationRequested();
            _status = null; // The member starts or stops, and logs why.
        }

        if (hadLeader && _status is not { Leader: > 0 })
        {
            // A server that is cut off would never see a change, so its blocking queries must go elsewhere.
            Volatile.Write(ref _leaderSeen, _time.GetTimestamp());
            _waiters.WakeAll();
        }

        return _status;
    }
}
