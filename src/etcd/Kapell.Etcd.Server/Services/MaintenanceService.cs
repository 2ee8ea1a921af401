using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Authentication;
using Kapell.Etcd.Server.Comparison;
using Kapell.Etcd.Server.Hosting;
using Kapell.Etcd.Server.Logging;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Services;

/// <summary>The Maintenance gRPC service: alarms, status, hashes, snapshots and leader transfer.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/maintenance.go</remarks>
internal sealed class MaintenanceService(
    SharedStore shared, StoreHashes hashes, MemberTimes times, Proposer proposer, EtcdLimits limits, SnapshotFiles files,
    Authenticator authenticator, ComparisonState comparison, ValueRepair repair, FileScrubber scrubber, ILoggerFactory logs)
    : Maintenance.MaintenanceBase
{
    /// <summary>Begins those of a status's errors that name a key whose current value no member could supply.</summary>
    internal const string LostKeyPrefix = "lost value of the key: ";

    /// <summary>Begins the error of a status that names a damaged checkpoint or segment of the log.</summary>
    internal const string DamagedFilePrefix = "damaged file: ";

    /// <summary>The error of a status whose member cannot write the repair of a value.</summary>
    internal const string RepairNotWritten = "a damaged value cannot be overwritten";

    /// <summary>
    /// The request header with which a snapshot leaves out damaged values. The stream then begins with one message for each key that has
    /// lost its value, with this text as the version and the key as the blob.
    /// </summary>
    internal const string WithoutDamage = "kapell-without-damage";

    private const int PieceBytes = 32 * 1024;
    private const int DamagesShown = 3, LostKeysShown = 1000;

    // 3.6 is the only downgrade target that etcd 3.7 accepts, so the error for it explains how to move to etcd 3.6.
    private static readonly EtcdError DowngradeNeedless = new(StatusCode.InvalidArgument,
        "etcdserver: invalid downgrade target version: an earlier Kapell needs no downgrade job, and etcd cannot read these files. "
        + "To move to etcd 3.6, restore a snapshot with its etcdutl");

    private readonly ILogger _logger = logs.CreateLogger("etcd");

    public override async Task<AlarmResponse> Alarm(AlarmRequest request, ServerCallContext context)
    {
        if (request.Action == AlarmRequest.Types.AlarmAction.Get)
        {
            await authenticator.RequireCallerAsync(context);
            return shared.Reading(() =>
            {
                AlarmResponse response = new() { Header = shared.Header.ToMessage(shared.Store.Revision) };
                response.Alarms.AddRange(
                    shared.Replica.Applier.Alarms.Where(a => request.Alarm == AlarmType.None || a.Alarm == request.Alarm)
                    .Select(static a => new AlarmMember { MemberID = a.Member, Alarm = a.Alarm }));
                return response;
            });
        }

        await authenticator.RequireAdministratorAsync(context);
        Reply reply = await proposer.ProposeAsync(CommandKind.Alarm, request, growth: 0, context);
        return AlarmResponse.Parser.ParseFrom(reply.Span);
    }

    public override async Task<StatusResponse> Status(StatusRequest request, ServerCallContext context)
    {
        await authenticator.RequireCallerAsync(context);
        return shared.Reading(Status);
    }

    private StatusResponse Status()
    {
        ReplicaMachine replica = shared.Replica;

        // Add the membership's size, so that an empty store does not report zero, which JSON would omit.
        long beside = replica.Applier.Members.All.Sum(static m => (long)m.CalculateSize());
        StatusResponse response = new()
        {
            Header = shared.Header.ToMessage(shared.Store.Revision),
            Version = EtcdVersion.Server,
            StorageVersion = EtcdVersion.Storage,
            DbSize = shared.Store.AllocatedBytes + beside,
            DbSizeInUse = (limits.CompactsUnderPressure ? shared.Store.MeasureUsage().Data : shared.Store.LiveBytes) + beside,
            DbSizeQuota = limits.QuotaBytes,
            Leader = replica.Raft.Leader.Value,
            RaftIndex = replica.Raft.Committed.Value,
            RaftTerm = replica.Raft.Term.Value,
            RaftAppliedIndex = replica.AppliedPosition.Index.Value,
            IsLearner = replica.Raft.ConfState.Learners.Contains(replica.Raft.Id),
            DowngradeInfo = new DowngradeInfo(),
        };
        if (replica.Raft.Leader.IsNone)
        {
            response.Errors.Add(EtcdError.NoLeaderText);
        }

        // Matches Go's text format of an AlarmMember message.
        response.Errors.AddRange(replica.Applier.Alarms.Select(static a =>
            $"memberID:{a.Member} alarm:{a.Alarm.ToString().ToUpperInvariant()} "));
        response.Errors.AddRange(shared.Store.Values?.Damages.Take(DamagesShown).Select(static d => "damaged value: " + d.Message) ?? []);
        response.Errors.AddRange(repair.LostKeys(shared.Store).Take(LostKeysShown)
            .Select(static key => LostKeyPrefix + Encoding.UTF8.GetString(key)));
        response.Errors.AddRange(repair.HasUnwritten ? [RepairNotWritten] : []);
        if (scrubber.DamagedFile is { } damaged)
        {
            response.Errors.Add(DamagedFilePrefix + damaged);
        }

        // On the member that found the corruption, also report where the members diverge.
        if (replica.Applier.HasAlarm(AlarmType.Corrupt))
        {
            response.Errors.AddRange(comparison.Differences.Select(static d => d.ToString()));
        }

        return response;
    }

    /// <summary>Tightens the value files in the background. Memory is reclaimed continuously, and needs no defragmentation.</summary>
    public override async Task<DefragmentResponse> Defragment(DefragmentRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        long began = shared.Time.GetTimestamp();
        (long live, long held) = shared.Reading(() => (shared.Store.LiveBytes, shared.Store.AllocatedBytes));
        shared.Store.Values?.IsDefragmenting = true;
        ServerLog.Defragmented(_logger, live, held);
        times.Defragmentations.Observe(shared.Time.GetElapsedTime(began).TotalSeconds);
        return new DefragmentResponse();
    }

    public override async Task<HashResponse> Hash(HashRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        HashedStore taken = await hashes.TakeAsync(0, times.Hashes, context.CancellationToken);
        return new HashResponse { Header = shared.Header.ToMessage(taken.StoreRevision), Hash = taken.Hash };
    }

    public override async Task<HashKVResponse> HashKV(HashKVRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        HashedStore taken = await hashes.TakeAsync(request.Revision, times.RevisionHashes, context.CancellationToken);
        return new HashKVResponse
        {
            Header = shared.Header.ToMessage(taken.StoreRevision),
            Hash = taken.Hash,
            CompactRevision = taken.CompactRevision,
            HashRevision = taken.Revision,
        };
    }

    /// <summary>
    /// Streams the current store in etcd's database format, followed by its SHA-256, which the client appends to the file.
    /// </summary>
    public override async Task Snapshot(
        SnapshotRequest request, IServerStreamWriter<SnapshotResponse> responseStream, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        long began = shared.Time.GetTimestamp();
        List<byte[]>? lostKeys = context.RequestHeaders.Get(WithoutDamage) is null ? null : [];
        using SavedSnapshot saved = await SaveAsync(lostKeys, context.CancellationToken);
        foreach (byte[] key in lostKeys ?? [])
        {
            SnapshotResponse lost = new() { Version = WithoutDamage, Blob = UnsafeByteOperations.UnsafeWrap(key) };
            await responseStream.WriteAsync(lost, context.CancellationToken);
        }

        using IncrementalHash hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        long sent = 0;
        long total = saved.Bytes;
        while (sent < total)
        {
            byte[] piece = new byte[(int)Math.Min(PieceBytes, total - sent)];
            int read = saved.File.Read(sent, piece);
            if (read < piece.Length)
            {
                throw new RpcException(new Status(StatusCode.Internal, "etcdserver: the snapshot file ended early"));
            }

            hash.AppendData(piece);
            sent += piece.Length;
            SnapshotResponse response = new()
            {
                RemainingBytes = (ulong)(total - sent),
                Blob = UnsafeByteOperations.UnsafeWrap(piece),
                Version = EtcdVersion.Snapshot,
            };
            await responseStream.WriteAsync(response, context.CancellationToken);
        }

        SnapshotResponse digest = new()
        {
            Blob = UnsafeByteOperations.UnsafeWrap(hash.GetHashAndReset()), Version = EtcdVersion.Snapshot,
        };
        await responseStream.WriteAsync(digest, context.CancellationToken);
        times.Snapshots.Observe(shared.Time.GetElapsedTime(began).TotalSeconds);
    }

    /// <summary>Saves a snapshot, and if that lacks values, saves it again after a repair.</summary>
    /// <remarks>A file notes only some of its damages at a time, so this repeats for as long as fewer values are lacking.</remarks>
    private async Task<SavedSnapshot> SaveAsync(List<byte[]>? lostKeys, CancellationToken cancellation)
    {
        SavedSnapshot saved = await files.SaveAsync(shared, lostKeys, cancellation);
        int lostBefore = int.MaxValue;
        while (lostKeys is { Count: > 0 } && lostKeys.Count < lostBefore)
        {
            lostBefore = lostKeys.Count;
            saved.Dispose();
            lostKeys.Clear();
            await repair.TryRepairAsync(cancellation);
            saved = await files.SaveAsync(shared, lostKeys, cancellation);
        }

        return saved;
    }

    public override async Task<MoveLeaderResponse> MoveLeader(MoveLeaderRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        EtcdError? error = await LeadershipTransfer.ToAsync(shared, new Raft.MemberId(request.TargetID), context.CancellationToken);
        return error is null ? new MoveLeaderResponse { Header = shared.Header.ToMessage(0) } : throw error.ToException();
    }

    // Accepts a semantic version whose patch number is optional.
    // etcd: server/etcdserver/v3_server.go downgradeValidate
    private static bool IsVersion(string text) =>
        text.Split('.') is { Length: 2 or 3 } parts
            && parts.All(static p => uint.TryParse(p, NumberStyles.None, CultureInfo.InvariantCulture, out _));

    public override async Task<DowngradeResponse> Downgrade(DowngradeRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);

        // No downgrade job ever exists: earlier releases of Kapell read the current data files, and no release of etcd does.
        EtcdError refusal = request.Action switch
        {
            DowngradeRequest.Types.DowngradeAction.Cancel => EtcdError.NoDowngrade,
            DowngradeRequest.Types.DowngradeAction.Validate or DowngradeRequest.Types.DowngradeAction.Enable =>
                !IsVersion(request.Version) ? EtcdError.BadDowngradeVersion
                    : request.Version.Split('.') is ["3", "6", ..] ? DowngradeNeedless : EtcdError.BadDowngradeTarget,
            _ => new EtcdError(StatusCode.Unknown, "etcdserver: unknown method"),
        };
        throw refusal.ToException();
    }
}
