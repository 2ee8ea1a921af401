using System.Buffers.Binary;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;
using Kind = Kapell.Etcd.Protocol.EtcdMessage.Types.Kind;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// Translates the Raft messages between an etcd leader or candidate and a Kapell follower. The opposite roles have no translation, which
/// Raft takes for lost messages: a Kapell member is elected, and commits, only by a majority of Kapell members.
/// </summary>
/// <param name="readMask">A random number. etcd's leader needs read contexts that are unique among all members.</param>
/// <param name="refused">Gets the kind of each proposal that is dropped.</param>
internal sealed class MessageTranslator(EntryTranslator entries, ulong readMask, Action<string> refused)
{
    /// <returns>Null for a message that only a leader or candidate would take.</returns>
    /// <exception cref="TakeoverException">An entry is not understood.</exception>
    public Message? FromEtcd(EtcdMessage message, EtcdRelease sender)
    {
        (MemberId from, MemberId to, Term term) = (new(message.From), new(message.To), new(message.Term));
        LogPosition position = new(new Term(message.LogTerm), new LogIndex(message.Index));
        LogIndex commit = new(message.Commit);
        return message.Type switch
        {
            Kind.Append => new AppendRequest(
                from, to, term, position, commit, [.. message.Entries.Select(entry => entries.Translate(entry, sender))]),
            Kind.Heartbeat => new Heartbeat(from, to, term, commit, NumberOf(message.Context)),
            Kind.Vote or Kind.PreVote => new VoteRequest(
                from, to, term, position, message.Type == Kind.PreVote, message.Context.Span.SequenceEqual("CampaignTransfer"u8)),
            Kind.TimeoutNow => new TimeoutNow(from, to, term),
            Kind.ReadIndexResponse when message.Entries is [var read] =>
                new ReadIndexResponse(from, to, term, NumberOf(read.Data) ^ readMask, position.Index),
            _ => null,
        };
    }

    /// <returns>Null for a message that etcd must not get.</returns>
    public EtcdMessage? ToEtcd(Message message)
    {
        EtcdMessage? translated = message switch
        {
            AppendResponse m => new()
            {
                Type = Kind.AppendResponse,
                Reject = !m.Accepted,
                Index = m.Index.Value,
                RejectHint = m.Hint.Index.Value,
                LogTerm = m.Hint.Term.Value,
            },
            HeartbeatResponse m => new() { Type = Kind.HeartbeatResponse, Context = BytesOf(m.ReadPosition) },
            VoteResponse m => new() { Type = m.PreVote ? Kind.PreVoteResponse : Kind.VoteResponse, Reject = !m.Granted },
            ReadIndexRequest m => new() { Type = Kind.ReadIndex, Entries = { new EtcdEntry { Data = BytesOf(m.Context ^ readMask) } } },
            ForwardedProposal m => new() { Type = Kind.Proposal, Entries = { m.Entries.Select(EntryOf).OfType<EtcdEntry>() } },
            _ => null,
        };

        // etcd's leader panics on a proposal without entries.
        if (translated is null or { Type: Kind.Proposal, Entries.Count: 0 })
        {
            return null;
        }

        (translated.From, translated.To, translated.Term) = (message.From.Value, message.To.Value, message.Term.Value);
        return translated;
    }

    private static ulong NumberOf(ByteString context) =>
        context.Length == sizeof(ulong) ? BinaryPrimitives.ReadUInt64BigEndian(context.Span) : 0;

    private static ByteString BytesOf(ulong context)
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, context);
        return context == 0 ? ByteString.Empty : ByteString.CopyFrom(bytes);
    }

    // Changes of users are not among these: etcd 3.4 ignores a hashed password, and would store an empty one.
    private static EtcdRequest? RequestOf(Command command) => command.Request switch
    {
        PutRequest m => new() { Put = m },
        DeleteRangeRequest m => new() { DeleteRange = m },
        TxnRequest m => new() { Txn = m },
        CompactionRequest m => new() { Compaction = m },
        LeaseGrantRequest m => new() { LeaseGrant = m },
        LeaseRevokeRequest m => new() { LeaseRevoke = m },
        AlarmRequest m => new() { Alarm = m },
        TokenGrant m => new() { Authenticate = new EtcdAuthenticate { Name = m.User, SimpleToken = m.Prefix } },
        Member m when command.Kind == CommandKind.MemberAttributes => new() { V2 = AttributesOf(m, command.Id) },
        _ => null,
    };

    private static EtcdRequestV2 AttributesOf(Member member, ulong request)
    {
        JsonObject json = new() { ["name"] = member.Name, ["clientURLs"] = new JsonArray([.. member.ClientURLs.Select(u => (JsonNode)u)]) };
        return new EtcdRequestV2 { Id = request, Method = "PUT", Path = $"/0/members/{member.ID:x}/attributes", Val = json.ToJsonString() };
    }

    private EtcdEntry? EntryOf(ProposedEntry proposal)
    {
        if (proposal.Kind != EntryKind.Normal)
        {
            refused(nameof(ConfChange));
            return null;
        }

        Command command = Command.Decode(proposal.Data.Span);
        if (RequestOf(command) is not { } request)
        {
            refused(command.Kind.ToString());
            return null;
        }

        request.Header = new() { Id = command.Id, Username = command.Caller.Name ?? "", AuthRevision = command.Caller.Revision };
        return new EtcdEntry { Data = request.ToByteString() };
    }
}
