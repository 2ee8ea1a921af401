using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The outcome of applying a command: an error or a response.</summary>
public readonly record struct ApplyOutcome(EtcdError? Error, Reply? Reply);

/// <summary>
/// The replicated state machine: applies the log's commands, identically on every member, to the store, alarms, members, users and roles.
/// Each command is first checked against the CORRUPT alarm, the NOSPACE alarm and the caller's permissions. A response is encoded only if a
/// client on this member waits for it.
/// </summary>
public sealed class Applier : IDisposable
{
    /// <summary>
    /// The maximum size of one command's response. Encoding it blocks the member, including heartbeats; this limits that to some tenths of
    /// a second.
    /// </summary>
    internal const int ReplyBytesMax = 128 << 20;

    private const int ReplayedMaintenance = 4096;

    // etcd: server/lease/lessor.go MaxLeaseTTL
    private const long LeaseTtlSecondsMax = 9_000_000_000;

    private readonly AuthExecutor _auth;
    private TxnExecutor _txn;
    private MvccStore _store;
    private bool _isStoreLost;
    private readonly long _leaseTtlSecondsMin;
    private readonly SortedSet<(ulong Member, AlarmType Alarm)> _alarms = [];

    /// <summary>Creates the state machine and takes ownership of the store. Shorter lease TTLs are raised to the given minimum.</summary>
    public Applier(MvccStore store, long leaseTtlSecondsMin)
    {
        _store = store;
        _txn = new TxnExecutor(store);
        _auth = new AuthExecutor(Auth, Tokens);
        Gate = new AuthGate(Auth, store);
        Members = new MemberRegistry();
        _leaseTtlSecondsMin = leaseTtlSecondsMin;
    }

    /// <summary>The key-value store; <see cref="ReplaceBy"/> replaces it.</summary>
    /// <exception cref="Grpc.Core.RpcException">The member is stopping, because it could not load a snapshot.</exception>
    public MvccStore Store => _isStoreLost ? throw EtcdError.Stopped.ToException() : _store;

    /// <summary>The members of the cluster, with their names and addresses.</summary>
    public MemberRegistry Members { get; private set; }

    /// <summary>The users, roles and permissions.</summary>
    public AuthTable Auth { get; } = new();

    /// <summary>The simple auth tokens that have been issued.</summary>
    public SimpleTokens Tokens { get; } = new();

    /// <summary>The index of the log entry being applied; it is the suffix of a new simple token.</summary>
    public ulong EntryIndex { get; set; }

    /// <summary><see cref="ReplyBytesMax"/>, or less if the store may exceed the memory.</summary>
    internal int ReplyLimit => (int)Math.Min(ReplyBytesMax, _store.Values?.Folder.RequestBytesMax ?? ReplyBytesMax);

    internal AuthGate Gate { get; private set; }

    /// <summary>Records the latency of commands; null to record none.</summary>
    internal IApplyTimes? Times { get; set; }

    /// <summary>The monotonic time for lease expiry. The host sets it before it applies commands.</summary>
    public long NowMilliseconds { get; set; }

    /// <summary>The active alarms and the member that each was raised for.</summary>
    public IReadOnlyCollection<(ulong Member, AlarmType Alarm)> Alarms => _alarms;

    /// <summary>True if an alarm of this type is active for any member.</summary>
    public bool HasAlarm(AlarmType alarm) => _alarms.Count > 0 && _alarms.Any(a => a.Alarm == alarm);

    /// <summary>Applies one committed command. The outcome has a reply only if <paramref name="wantsReply"/> is true.</summary>
    public ApplyOutcome Apply(in Command command, ReplyHeader header, bool wantsReply)
    {
        long began = Times?.Begin() ?? 0;
        ApplyOutcome outcome = CarryOut(command, header, wantsReply);
        Times?.Applied(command.Request, outcome.Error is null, began);
        return outcome;
    }

    /// <summary>Applies a command during offline replay of a log: encodes no response, and frees compacted history along the way.</summary>
    public void Replay(in Command command, ulong index)
    {
        EntryIndex = index;
        Apply(command, default, wantsReply: false);
        while (command.Kind == CommandKind.Compact && Store.Maintain(ReplayedMaintenance))
        {
            // Free all history now: a replay has no idle time, in which the running member did it.
        }
    }

    // etcd judges a transaction by the puts of both branches, without nested ones; Kapell by the puts that would run.
    // etcd: server/etcdserver/quota.go costTxn
    private static bool NeedsSpace(in Command command) => command.Request switch
    {
        PutRequest or LeaseGrantRequest => true,
        TxnRequest txn when command.Etcd is not null => txn.Success.Concat(txn.Failure).Any(static op => op.RequestPut is not null),
        _ => false,
    };

    private ApplyOutcome CarryOut(in Command command, ReplyHeader header, bool wantsReply)
    {
        bool full = HasAlarm(AlarmType.Nospace);
        if (command.Request is PutRequest or DeleteRangeRequest or TxnRequest or CompactionRequest or LeaseGrantRequest
            or LeaseRevokeRequest
            && HasAlarm(AlarmType.Corrupt))
        {
            // A CORRUPT alarm blocks only key and lease commands, so that the alarm can still be cleared.
            // etcd: server/etcdserver/apply/corrupt.go
            return new ApplyOutcome(EtcdError.Corrupt, null);
        }

        if (full && NeedsSpace(command))
        {
            return new ApplyOutcome(EtcdError.NoSpace, null);
        }

        if (Gate.For(command.Etcd).Judge(command.Request, command.Caller) is { } refusal)
        {
            return new ApplyOutcome(refusal, null);
        }

        ReplyWriter? writer = wantsReply ? new ReplyWriter(bytesMax: ReplyLimit) : null;
        EtcdError? error = command.Request switch
        {
            PutRequest request => Put(request, header, writer),
            DeleteRangeRequest request => DeleteRange(request, header, writer),
            TxnRequest request => Txn(request, full && command.Etcd is null, header, writer),
            CompactionRequest request => Compact(request, header, writer),
            LeaseGrantRequest request => Grant(request, header, writer),
            LeaseRevokeRequest request => Revoke(request, header, writer),
            LeaseCheckpointRequest request => CheckpointLeases(request),
            AlarmRequest request => ChangeAlarm(request, command.Id == 0, header, writer),
            Member update when command.Kind == CommandKind.MemberUpdate => Update(update, header, writer),
            Member attributes => SetAttributes(attributes),
            _ => ChangeAuth(command, header, writer),
        };
        if (_txn.ReplyFault is { } fault)
        {
            _txn.ReplyFault = null;
            writer?.Release();
            return new ApplyOutcome(ReplyEncoder.ToError(fault, "what was asked for is done, but "), null);
        }

        if (writer?.IsTooLarge == true)
        {
            writer.Release();
            return new ApplyOutcome(EtcdError.ReplyTooLarge(ReplyLimit, "; what was asked for is done"), null);
        }

        return new ApplyOutcome(error, error is null ? writer?.Finish() : null);
    }

    /// <summary>
    /// Replaces all state with a snapshot from the leader. Watchers move to the new store and miss no event that it still has.
    /// </summary>
    public void ReplaceBy(MvccStore store, CheckpointHead head)
    {
        MvccStore former = Store;
        store.AdoptWatchers(former);
        _store = store;
        _txn = new TxnExecutor(store);
        Gate = new AuthGate(Auth, store);
        Restore(head);
        former.Retire();
    }

    /// <summary>
    /// Frees the store's records unless they are pinned, and loads its successor. The caller holds the write lock until it has passed the
    /// result to <see cref="ReplaceBy"/>, and stops the member after an exception.
    /// </summary>
    internal MvccStore LoadSuccessor(Func<MvccStore> load)
    {
        if (_store.Readers == 0)
        {
            _store.FreeRecords();
        }

        try
        {
            return load();
        }
        catch
        {
            _isStoreLost = true; // The readers that wait for the lock must not see an empty store.
            throw;
        }
    }

    /// <summary>Restores members, alarms, users, roles and lease checkpoints from a checkpoint's metadata.</summary>
    public void Restore(CheckpointHead head)
    {
        Members = new MemberRegistry();
        _alarms.Clear();
        AuthRecordsCodec.Load(Auth, head.Auth);
        foreach (Member member in head.Members)
        {
            Members.Set(member);
        }

        foreach (ulong id in head.RemovedMembers)
        {
            Members.RestoreRemoved(id);
        }

        foreach (LeaseCheckpoint lease in head.Leases)
        {
            Store.Leases.Remember(lease.ID, lease.RemainingTTL);
        }

        foreach (AlarmMember alarm in head.Alarms)
        {
            _alarms.Add((alarm.MemberID, alarm.Alarm));
        }
    }

    /// <summary>Frees the store.</summary>
    public void Dispose() => _store.Dispose();

    private EtcdError? Put(PutRequest request, ReplyHeader header, ReplyWriter? writer)
    {
        EtcdError? error = _txn.CheckPut(request);
        if (error is not null)
        {
            return error;
        }

        if (writer is not null)
        {
            header.Write(writer, Store.Revision + 1);
        }

        Store.BeginWrite();
        _txn.Put(request, writer);
        Store.EndWrite();
        return null;
    }

    private EtcdError? DeleteRange(DeleteRangeRequest request, ReplyHeader header, ReplyWriter? writer)
    {
        Store.BeginWrite();
        _txn.DeleteRange(request, writer);
        Store.EndWrite();
        WriteHeader(header, writer);
        return null;
    }

    private EtcdError? Txn(TxnRequest request, bool full, ReplyHeader header, ReplyWriter? writer)
    {
        TxnExecutor.Plan plan = _txn.Choose(request);
        if (full && plan.Puts)
        {
            return EtcdError.NoSpace;
        }

        EtcdError? error = _txn.CheckPlan(plan);
        if (error is not null)
        {
            return error;
        }

        Store.Counts.Transactions++;
        Store.BeginWrite();
        _txn.Run(plan, writer);
        Store.EndWrite();
        WriteHeader(header, writer);
        return null;
    }

    private EtcdError? Compact(CompactionRequest request, ReplyHeader header, ReplyWriter? writer)
    {
        EtcdError? error = ReplyEncoder.ToError(Store.Compact(request.Revision));
        WriteHeader(header, writer);
        return error;
    }

    private EtcdError? Grant(LeaseGrantRequest request, ReplyHeader header, ReplyWriter? writer)
    {
        if (request.ID == 0)
        {
            // Every proposer assigns a lease ID, so no member can have proposed this command.
            // etcd: server/lease/lessor.go Grant
            return EtcdError.LeaseNotFound;
        }

        if (request.TTL > LeaseTtlSecondsMax)
        {
            return EtcdError.LeaseTtlTooLarge;
        }

        long ttl = Math.Max(request.TTL, _leaseTtlSecondsMin);
        if (!Store.Leases.Grant(request.ID, ttl, NowMilliseconds))
        {
            return EtcdError.LeaseExists;
        }

        WriteHeader(header, writer);
        writer?.Number(2, request.ID);
        writer?.Number(3, ttl);
        return null;
    }

    private EtcdError? Revoke(LeaseRevokeRequest request, ReplyHeader header, ReplyWriter? writer)
    {
        Store.BeginWrite();
        bool there = Store.RevokeLease(request.ID);
        Store.EndWrite();
        WriteHeader(header, writer);
        return there ? null : EtcdError.LeaseNotFound;
    }

    private EtcdError? CheckpointLeases(LeaseCheckpointRequest request)
    {
        foreach (LeaseCheckpoint checkpoint in request.Checkpoints)
        {
            Store.Leases.Remember(checkpoint.ID, checkpoint.RemainingTTL);
        }

        return null;
    }

    /// <param name="own">True if the leader issued the command, which clears the alarm for all members; a client names one member.</param>
    private EtcdError? ChangeAlarm(AlarmRequest request, bool own, ReplyHeader header, ReplyWriter? writer)
    {
        WriteHeader(header, writer);
        switch (request.Action)
        {
            case AlarmRequest.Types.AlarmAction.Activate when request.Alarm != AlarmType.None:
                _alarms.Add((request.MemberID, request.Alarm));
                WriteAlarm(writer, request.MemberID, request.Alarm);
                break;
            case AlarmRequest.Types.AlarmAction.Deactivate:
                foreach ((ulong member, AlarmType alarm) in _alarms.ToArray())
                {
                    bool named = alarm == request.Alarm && (own || member == request.MemberID);
                    if (named && _alarms.Remove((member, alarm)))
                    {
                        WriteAlarm(writer, member, alarm);
                    }
                }

                break;
        }

        return null;
    }

    private EtcdError? Update(Member update, ReplyHeader header, ReplyWriter? writer)
    {
        EtcdError? error = Members.UpdatePeerUrls(update);
        WriteHeader(header, writer);
        return error;
    }

    private EtcdError? ChangeAuth(in Command command, ReplyHeader header, ReplyWriter? writer)
    {
        WriteHeader(header, writer);
        return _auth.Apply(command, EntryIndex, NowMilliseconds, writer) is { } refusal
            ? AuthErrors.Of(refusal)
            : throw new InvalidDataException($"log entry holds a {command.Kind} that this version cannot apply");
    }

    private EtcdError? SetAttributes(Member attributes)
    {
        Members.SetAttributes(attributes);
        return null;
    }

    private void WriteHeader(ReplyHeader header, ReplyWriter? writer)
    {
        if (writer is not null)
        {
            header.Write(writer, Store.Revision);
        }
    }

    private static void WriteAlarm(ReplyWriter? writer, ulong member, AlarmType alarm) =>
        writer?.Message(2, new AlarmMember { MemberID = member, Alarm = alarm });
}
