using Kapell.Base;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Xunit;

namespace Kapell.Etcd.Tests.Raft;

/// <summary>A test Raft member. Its disk loses unflushed writes in a crash, and its state machine is the list of applied entries.</summary>
internal sealed class TestMember
{
    private readonly Prng _prng;
    private readonly bool _slowDisk;
    private readonly Queue<Ready> _writing = new();
    private HardState _hardState;
    private SnapshotMetadata _snapshot = new(default, ConfState.Empty);
    private List<Entry> _snapshotContent = [];
    private readonly List<Entry> _disk = [];

    public TestMember(MemberId id, Prng prng, IReadOnlyList<MemberId> founders, bool slowDisk, Func<RaftConfig, RaftConfig> configure)
    {
        (Id, _prng, _slowDisk, Configure) = (id, prng, slowDisk, configure);
        Node = NewNode();
        if (founders.Count > 0)
        {
            Node.Bootstrap([.. founders.Select(f => ConfChange.Of(ConfChangeKind.AddVoter, f))]);
            Pump();
            while (FlushOne())
            {
            }
        }
    }

    public MemberId Id { get; }

    public RaftNode Node { get; private set; }

    public Func<RaftConfig, RaftConfig> Configure { get; }

    /// <summary>All applied entries, in order. This list is also the content of a checkpoint.</summary>
    public List<Entry> Applied { get; private set; } = [];

    public List<ReadState> Reads { get; } = [];

    public List<Message> Outbox { get; } = [];

    /// <summary>The content of this member's newest checkpoint; stands in for the checkpoint file.</summary>
    public List<Entry> CheckpointContent => _snapshotContent;

    /// <summary>The content of a received checkpoint, installed when a <c>Ready</c> asks for it.</summary>
    public List<Entry> Arrived { get; set; } = [];

    public int Writing => _writing.Count;

    public IEnumerable<string> AppliedTexts => Applied.Where(e => e.Kind == EntryKind.Normal && !e.Data.IsEmpty)
        .Select(e => System.Text.Encoding.UTF8.GetString(e.Data.Span));

    public void Pump()
    {
        while (Node.HasReady)
        {
            Ready ready = Node.TakeReady();
            Outbox.AddRange(ready.Messages);
            Reads.AddRange(ready.ReadStates);
            _writing.Enqueue(ready);
            Apply(ready.Committed);
            if (!_slowDisk)
            {
                FlushOne();
            }
        }
    }

    /// <summary>Completes the oldest pending disk write. Returns false if no write is pending.</summary>
    public bool FlushOne()
    {
        if (!_writing.TryDequeue(out Ready? ready))
        {
            return false;
        }

        Write(ready);
        Node.Persisted(ready.Number);
        Outbox.AddRange(ready.MessagesAfterPersist);
        Pump();
        return true;
    }

    public void Checkpoint(int keep)
    {
        if (Applied.Count == 0)
        {
            return;
        }

        _snapshot = new SnapshotMetadata(Applied[^1].Position, Node.ConfState);
        _snapshotContent = [.. Applied];
        Node.CheckpointTaken(_snapshot);
        ulong index = _snapshot.Index.Value;
        if (index > (ulong)keep)
        {
            LogIndex to = new(index - (ulong)keep);
            Node.Compact(to);
        }
    }

    /// <summary>
    /// Simulates a crash and restart. A random prefix of the unflushed writes survives, in units of whole <c>Ready</c> batches.
    /// </summary>
    public void Restart()
    {
        while (_writing.Count > 0 && _prng.Chance(0.5))
        {
            Write(_writing.Dequeue());
        }

        _writing.Clear();
        Outbox.Clear();
        Reads.Clear();
        Applied = [.. _snapshotContent];
        Node = NewNode();
        Pump();
    }

    private RaftNode NewNode()
    {
        RaftStart start = new()
        {
            HardState = _hardState,
            Snapshot = _snapshot,
            Entries = [.. _disk.Where(e => e.Index > _snapshot.Index)],
        };
        return new RaftNode(Configure(new RaftConfig { Id = Id, Prng = _prng.Split() }), start);
    }

    private void Write(Ready ready)
    {
        if (ready.Snapshot is { } snapshot)
        {
            Assert.Equal(snapshot.Index, Arrived[^1].Index);
            _disk.Clear();
            (_snapshot, _snapshotContent) = (snapshot, Arrived);
            Applied = [.. Arrived];
        }

        if (ready.Entries.Count > 0)
        {
            _disk.RemoveAll(e => e.Index >= ready.Entries[0].Index);
            foreach (Entry entry in ready.Entries)
            {
                // Encode and decode the entry, as a real disk would require.
                Assert.True(RaftCodec.TryDecode(RaftCodec.Encode(entry), out Entry? read));
                _disk.Add(read!);
            }
        }

        _hardState = ready.HardState ?? _hardState;
    }

    private void Apply(IReadOnlyList<Entry> committed)
    {
        foreach (Entry entry in committed)
        {
            Assert.Equal((Applied.Count == 0 ? LogIndex.Zero : Applied[^1].Index).Next(), entry.Index);
            Applied.Add(entry);
            if (entry.Kind == EntryKind.ConfChange)
            {
                Assert.True(ConfChange.TryDecode(entry.Data, out ConfChange change));
                Node.ApplyConfChange(change);
            }

            Node.Applied(entry.Index);
        }
    }
}
