using System.Buffers.Binary;
using System.Text.Json;
using Kapell.Etcd.Protocol;
using Kapell.Raft;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// Keeps a member's latest Raft events, from which a lab replays a write or an election. Times are those of the machine's monotonic
/// clock, so the events of members on one machine can be put in order. Only <see cref="WriteTo"/> may be called by another thread.
/// </summary>
internal sealed class RaftRecorder(TimeProvider time)
{
    private const int EventsMax = 5000;
    private const int KeyBytesMax = 256;
    private readonly Queue<(ulong Number, IReadOnlyList<Entry> Entries)> _unsynced = new();
    private readonly Lock _lock = new(); // guards the two queues below
    private readonly Queue<Event> _writes = new();
    private readonly Queue<Event> _elections = new(); // apart, so that writes do not push the last election out
    private (MemberId Leader, long At) _lastHeard;

    private long Now => time.GetElapsedTime(0).Ticks / TimeSpan.TicksPerMicrosecond;

    public void Requested(Proposal proposal)
    {
        PutRequest? put = proposal.Command?.Request as PutRequest
            ?? (proposal.Command?.Request is TxnRequest { Success: [{ RequestPut: { } only }] } ? only : null);
        Add(_writes, new("request", Now) { Request = proposal.Id, Key = put?.Key.Length <= KeyBytesMax ? put.Key.ToStringUtf8() : "" });
    }

    public void Answered(ulong request) => Add(_writes, new("answer", Now) { Request = request });

    public void Sent(IReadOnlyList<Message> messages)
    {
        foreach (Message message in messages)
        {
            switch (message)
            {
                case ForwardedProposal forwarded:
                    foreach (ProposedEntry entry in forwarded.Entries)
                    {
                        Add(_writes, new("forward", Now) { Peer = message.To.Value, Request = RequestOf(entry.Data) });
                    }

                    break;
                case AppendRequest append:
                    Add("append", append.Entries, message.To);
                    break;
                case VoteRequest vote:
                    Add(_elections, new(vote.PreVote ? "prevote" : "vote", Now) { Peer = message.To.Value, Term = vote.Term.Value });
                    break;
            }
        }
    }

    public void Received(Message message)
    {
        switch (message)
        {
            case Heartbeat or AppendRequest:
                _lastHeard = (message.From, Now);
                break;
            case AppendResponse { Accepted: true } accepted:
                Add(_writes, new("ack", Now) { Peer = message.From.Value, Index = accepted.Index.Value });
                break;
            case VoteResponse vote:
                string kind = !vote.Granted ? "denied" : vote.PreVote ? "prevoted" : "voted";
                Add(_elections, new(kind, Now) { Peer = message.From.Value, Term = vote.Term.Value });
                break;
        }
    }

    /// <summary>Records what a <see cref="Ready"/> decides, before it is carried out.</summary>
    public void Decided(Ready ready, Term term)
    {
        if (ready.SoftState is { Role: Role.PreCandidate })
        {
            long silence = _lastHeard.Leader.IsNone ? 0 : Now - _lastHeard.At;
            Add(_elections, new("timeout", Now) { Peer = _lastHeard.Leader.Value, Term = term.Value, Silence = silence });
        }
        else if (ready.SoftState is { Leader.IsNone: false } soft)
        {
            Add(_elections, new(soft.Role == Role.Leader ? "leads" : "follows", Now) { Peer = soft.Leader.Value, Term = term.Value });
        }

        if (ready.Entries.Count > 0)
        {
            Add("log", ready.Entries, default);
            _unsynced.Enqueue((ready.Number, ready.Entries));
        }

        Add("commit", ready.Committed, default);
    }

    public void Persisted(ulong number)
    {
        while (_unsynced.TryPeek(out (ulong Number, IReadOnlyList<Entry> Entries) next) && next.Number <= number)
        {
            Add("wal", _unsynced.Dequeue().Entries, default);
        }
    }

    /// <summary>Writes the events as a JSON array. Ids are hexadecimal, as in <c>etcdctl member list</c>.</summary>
    public void WriteTo(Utf8JsonWriter json)
    {
        Event[] all;
        lock (_lock)
        {
            all = [.. _elections, .. _writes];
        }

        json.WriteStartArray();
        foreach (Event one in all)
        {
            json.WriteStartObject();
            json.WriteString("kind", one.Kind);
            json.WriteNumber("micros", one.Micros);
            json.WriteString("peer", $"{one.Peer:x}");
            json.WriteString("request", $"{one.Request:x}");
            json.WriteNumber("term", one.Term);
            json.WriteNumber("index", one.Index);
            json.WriteNumber("silence", one.Silence);
            json.WriteString("key", one.Key);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    /// <summary>Reads the id with which <see cref="Command.Encode"/> begins an entry.</summary>
    private static ulong RequestOf(ReadOnlyMemory<byte> data) =>
        data.Length < sizeof(ulong) ? 0 : BinaryPrimitives.ReadUInt64LittleEndian(data.Span);

    private void Add(string kind, IReadOnlyList<Entry> entries, MemberId peer)
    {
        foreach (Entry entry in entries)
        {
            Add(_writes, new(kind, Now)
            {
                Peer = peer.Value,
                Request = RequestOf(entry.Data),
                Index = entry.Index.Value,
                Term = entry.Term.Value,
            });
        }
    }

    private void Add(Queue<Event> events, Event one)
    {
        lock (_lock)
        {
            events.Enqueue(one);
            if (events.Count > EventsMax)
            {
                events.Dequeue();
            }
        }
    }

    /// <param name="Silence">For a timeout: the microseconds since the last message of a leader.</param>
    private readonly record struct Event(string Kind, long Micros, ulong Peer = 0, ulong Request = 0, ulong Term = 0, ulong Index = 0,
        long Silence = 0, string Key = "");
}
