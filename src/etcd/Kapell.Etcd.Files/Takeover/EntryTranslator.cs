using System.Collections.Concurrent;
using System.Text.Json;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc.Auth;
using Kapell.Raft;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// Translates etcd's log entries into Kapell's, with the same index, term and effect. Entries without an effect in Kapell (reads, cluster
/// versions, v2 keys) become empty.
/// </summary>
/// <remarks>etcd: server/etcdserver/server.go applyEntryNormal, applyConfChange</remarks>
internal sealed class EntryTranslator(ulong cluster, string log)
{
    private const int NormalType = 0;
    private const int ConfChangeType = 1;
    private const int ConfChangeV2Type = 2;
    private const int HashesMax = 10_000;
    private const int UpdateMember = 2;
    private const string MembersPath = "/0/members/";
    private const string AttributesName = "/attributes";
    private static readonly string[] MethodsV2 = ["PUT", "POST", "DELETE", "QGET", "GET", "SYNC", "HEAD"];
    private readonly ConcurrentDictionary<(ulong Index, string Password), Lazy<string>> _hashes = new();

    /// <summary>The number of v2 API requests on user keys seen so far; Kapell does not serve those keys.</summary>
    public int UserRequestsV2 { get; private set; }

    /// <summary>The learner limit that etcd enforced (--max-learners).</summary>
    public int LearnersMax { get; init; } = 1;

    /// <summary>True if commands keep their request IDs, because a client of this member may wait for one. Otherwise they get 0.</summary>
    public bool KeepsIds { get; init; }

    /// <exception cref="TakeoverException">The entry is not understood.</exception>
    public Entry Translate(EtcdEntry entry) => Translate(entry, EtcdRelease.Newest);

    /// <inheritdoc cref="Translate(EtcdEntry)"/>
    public Entry Translate(EtcdEntry entry, EtcdRelease release)
    {
        try
        {
            (EntryKind kind, byte[] data) = entry.Type switch
            {
                NormalType => (EntryKind.Normal, Normal(entry, release)),
                ConfChangeType => OfConfChange(EtcdConfChange.Parser.ParseFrom(entry.Data)),
                ConfChangeV2Type => (EntryKind.ConfChange, OfConfChange(EtcdConfChangeV2.Parser.ParseFrom(entry.Data))),
                _ => throw new FormatException($"it is of the unknown type {entry.Type}"),
            };
            return new Entry(new LogIndex(entry.Index), new Term(entry.Term), kind, data);
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException or JsonException or InvalidOperationException)
        {
            throw new TakeoverException($"{log} cannot be taken over from etcd: entry {entry.Index} is not understood: {e.Message}");
        }
    }

    /// <summary>True if the entry may change the membership or a member's attributes.</summary>
    public static bool ConcernsMembers(EtcdEntry entry) =>
        entry.Type != NormalType
            || (!entry.Data.IsEmpty && (OfVersion2(entry.Data) is not null
                || (TryRequest(entry.Data) is { } r && (r.V2 ?? (object?)r.ClusterMemberAttrSet) is not null)));

    private static EtcdRequest? TryRequest(ByteString data)
    {
        try
        {
            return EtcdRequest.Parser.ParseFrom(data);
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }

    /// <summary>Parses a bare v2 request, as etcd up to 3.4 writes them; null if the data is something else.</summary>
    private static EtcdRequestV2? OfVersion2(ByteString data)
    {
        try
        {
            return EtcdRequestV2.Parser.ParseFrom(data) is { } request && MethodsV2.Contains(request.Method) ? request : null;
        }
        catch (InvalidProtocolBufferException)
        {
            // The data is a v3 request or invalid; the caller reports invalid data.
            return null;
        }
    }

    private byte[] Normal(EtcdEntry entry, EtcdRelease release)
    {
        if (entry.Data.IsEmpty)
        {
            return [];
        }

        if (OfVersion2(entry.Data) is { } v2)
        {
            return Version2(v2);
        }

        EtcdRequest request = EtcdRequest.Parser.ParseFrom(entry.Data);
        if (request.V2 is not null)
        {
            return Version2(request.V2);
        }

        (CommandKind kind, IMessage? message) =
            Content(request) is { Message: not null } store ? store : AuthContent(request, entry.Index, release);
        if (message is null)
        {
            return HasNoEffect(request) ? [] : throw new FormatException("it holds a request that this version does not know");
        }

        EtcdRequestHeader? header = request.Header;
        Caller caller = string.IsNullOrEmpty(header?.Username) ? default : new Caller(header.Username, header.AuthRevision);
        return new Command(KeepsIds ? header?.Id ?? 0 : 0, kind, message) { Caller = caller, Etcd = release }.Encode();
    }

    private static (CommandKind Kind, IMessage? Message) Content(EtcdRequest request) => request switch
    {
        { Put: { } m } => (CommandKind.Put, m),
        { DeleteRange: { } m } => (CommandKind.DeleteRange, m),
        { Txn: { } m } => (CommandKind.Txn, m),
        { Compaction: { } m } => (CommandKind.Compact, m),
        { LeaseGrant: { ID: not 0 } m } => (CommandKind.LeaseGrant, m),
        { LeaseGrant: not null } => throw new FormatException("it grants a lease without an ID"),
        { LeaseRevoke: { } m } => (CommandKind.LeaseRevoke, m),
        { LeaseCheckpoint: { } m } => (CommandKind.LeaseCheckpoint, m),
        { Alarm: { Action: not AlarmRequest.Types.AlarmAction.Get } m } => (CommandKind.Alarm, m),
        { ClusterMemberAttrSet: { MemberAttributes: { } a } m } => (CommandKind.MemberAttributes, Attributes(m.MemberId, a)),
        _ => default,
    };

    private (CommandKind Kind, IMessage? Message) AuthContent(EtcdRequest request, ulong index, EtcdRelease release) => request switch
    {
        { AuthEnable: { } m } => (CommandKind.AuthEnable, m),
        { AuthDisable: { } m } => (CommandKind.AuthDisable, m),
        { Authenticate: { } m } => (CommandKind.TokenGrant, new TokenGrant { User = m.Name, Prefix = m.SimpleToken }),
        { AuthUserAdd: { } m } => (CommandKind.UserAdd, Hashed(m, index)),
        { AuthUserDelete: { } m } => (CommandKind.UserDelete, m),
        { AuthUserChangePassword: { Password: "" } m } when !release.AcceptsEmptyPasswords => (CommandKind.UserChangePassword, m),
        { AuthUserChangePassword: { } m } => (CommandKind.UserChangePassword, Hashed(m, index)),
        { AuthUserGrantRole: { } m } => (CommandKind.UserGrantRole, m),
        { AuthUserRevokeRole: { } m } => (CommandKind.UserRevokeRole, m),
        { AuthRoleAdd: { } m } => (CommandKind.RoleAdd, m),
        { AuthRoleDelete: { } m } => (CommandKind.RoleDelete, m),
        { AuthRoleGrantPermission: { } m } => (CommandKind.RoleGrantPermission, m),
        { AuthRoleRevokePermission: { } m } => (CommandKind.RoleRevokePermission, m),
        _ => default,
    };

    private static bool HasNoEffect(EtcdRequest request) =>
        request is { Range: not null } or { Alarm: not null } or { AuthStatus: not null }
        or { AuthUserGet: not null } or { AuthUserList: not null } or { AuthRoleGet: not null } or { AuthRoleList: not null }
        or { ClusterVersionSet: not null } or { ClusterMemberAttrSet: not null } or { DowngradeInfoSet: not null }
        or { DowngradeVersionTest: not null };

    // A running leader repeats its entries until they are acknowledged, which may be faster than bcrypt.
    private string HashOf(string password, ulong index)
    {
        if (_hashes.Count >= HashesMax)
        {
            _hashes.Clear();
        }

        return _hashes.GetOrAdd((index, password), new Lazy<string>(() => PasswordHash.Of(password, cluster, index))).Value;
    }

    private AuthUserAddRequest Hashed(AuthUserAddRequest request, ulong index)
    {
        if (request.HashedPassword.Length > 0 || (request.Options?.NoPassword ?? false))
        {
            return request;
        }

        AuthUserAddRequest hashed = request.Clone();
        (hashed.HashedPassword, hashed.Password) = (HashOf(request.Password, index), "");
        return hashed;
    }

    private AuthUserChangePasswordRequest Hashed(AuthUserChangePasswordRequest request, ulong index)
    {
        if (request.HashedPassword.Length > 0)
        {
            return request;
        }

        AuthUserChangePasswordRequest hashed = request.Clone();
        (hashed.HashedPassword, hashed.Password) = (HashOf(request.Password, index), "");
        return hashed;
    }

    /// <summary>Translates a v2 request. Only member attributes matter, which etcd up to 3.5 publishes this way.</summary>
    /// <remarks>etcd: server/etcdserver/apply_v2.go Put</remarks>
    private byte[] Version2(EtcdRequestV2 request)
    {
        bool names = request.Method == "PUT" && request.Path.StartsWith(MembersPath, StringComparison.Ordinal)
            && request.Path.EndsWith(AttributesName, StringComparison.Ordinal);
        if (!names)
        {
            UserRequestsV2 += request.Path.StartsWith("/1/", StringComparison.Ordinal) ? 1 : 0;
            return [];
        }

        string id = request.Path[MembersPath.Length..^AttributesName.Length];
        Member member = new();
        MemberJson.Read(request.Val, member);
        member.ID = HexId.TryParse(id, out ulong number)
            ? number : throw new FormatException($"\"{id}\" is not a member ID");
        return new Command(KeepsIds ? request.Id : 0, CommandKind.MemberAttributes, member).Encode();
    }

    private static Member Attributes(ulong id, EtcdMemberAttributes attributes)
    {
        Member member = new() { ID = id, Name = attributes.Name };
        member.ClientURLs.AddRange(attributes.ClientUrls);
        return member;
    }

    private (EntryKind Kind, byte[] Data) OfConfChange(EtcdConfChange change)
    {
        Member member = new() { ID = change.NodeId };
        bool promotes = !change.Context.IsEmpty && MemberJson.Read(change.Context.ToStringUtf8(), member);
        if (member.ID != change.NodeId)
        {
            throw new FormatException($"it changes member {change.NodeId:x} and names {member.ID:x}");
        }

        if (change.Type == UpdateMember)
        {
            return (EntryKind.Normal, new Command(0, CommandKind.MemberUpdate, member).Encode());
        }

        ConfChangeKind kind = Kind(change.Type);
        MembershipContext context = new(0, promotes || kind == ConfChangeKind.Remove ? null : member) { LearnersMax = LearnersMax };
        return (EntryKind.ConfChange, ConfChange.Of(kind, new MemberId(change.NodeId), context.Encode()).Encode());
    }

    private static byte[] OfConfChange(EtcdConfChangeV2 change)
    {
        ConfChangeStep[] steps = [.. change.Changes.Select(static c => new ConfChangeStep(Kind(c.Type), new MemberId(c.NodeId)))];
        byte[] context = steps.Length == 0 ? [] : new MembershipContext(0, null).Encode();
        return new ConfChange(steps, (ConfChangeTransition)change.Transition, context).Encode();
    }

    private static ConfChangeKind Kind(int type) => type switch
    {
        0 => ConfChangeKind.AddVoter,
        1 => ConfChangeKind.Remove,
        3 => ConfChangeKind.AddLearner,
        _ => throw new FormatException($"it changes the membership in the unknown way {type}"),
    };
}
