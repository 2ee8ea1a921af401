using System.Text;
using Kapell.Base;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Xunit;

namespace Kapell.Etcd.Tests.Raft;

/// <summary>The example of docs/etcd/raft.md: a complete host. It never compacts its log, so it needs no snapshots.</summary>
public sealed class RaftExampleTests
{
    [Fact]
    public void The_example_replicates_a_write_and_reads_it_at_a_follower()
    {
        Host[] hosts = RunCluster();

        Host leader = Assert.Single(hosts, static h => h.Node.Role == Role.Leader);
        Host reader = Assert.Single(hosts, static h => h.Reads.Count > 0);
        Assert.NotSame(leader, reader);
        Assert.Equal("hello", reader.Reads[7]);
        Assert.All(hosts, static h => Assert.Equal("hello", h.Value));
        Assert.All(hosts, static h => Assert.Equal(3, h.Node.ConfState.Voters.Length));
        Assert.All(hosts, static h => Assert.Contains(h.Disk, static record =>
            RaftCodec.TryDecode(record, out Entry? entry) && entry!.Data.Span.SequenceEqual("hello"u8)));
    }

    private static Host[] RunCluster()
    {
        MemberId[] ids = [new(1), new(2), new(3)];
        Queue<Message> network = new();
        Host[] hosts = [.. ids.Select(id => new Host(id, ids, network))];

        // A real host calls Tick from a timer, for example every 100 ms.
        while (!hosts.Any(h => h.Node.Role == Role.Leader))
        {
            Array.ForEach(hosts, h => h.Node.Tick());
            RunUntilIdle();
        }

        // A follower forwards proposals and reads to the leader.
        RaftNode follower = hosts.First(h => h.Node.Role == Role.Follower).Node;
        if (follower.Propose("hello"u8.ToArray()) != ProposeResult.Accepted)
        {
            throw new InvalidOperationException("the proposal was refused");
        }

        RunUntilIdle();
        if (!follower.ReadIndex(context: 7))
        {
            throw new InvalidOperationException("no leader is known");
        }

        RunUntilIdle(); // The follower's Reads[7] is now "hello".
        return hosts;

        void RunUntilIdle()
        {
            Array.ForEach(hosts, h => h.HandleReady());
            while (network.TryDequeue(out Message? message))
            {
                Host receiver = hosts.Single(h => h.Node.Id == message.To);
                receiver.Node.Step(message);
                receiver.HandleReady();
            }
        }
    }

    private sealed class Host
    {
        private readonly Queue<Message> _network;
        private readonly List<ReadState> _waitingReads = [];
        private LogIndex _applied;

        public Host(MemberId id, MemberId[] founders, Queue<Message> network)
        {
            _network = network;
            Node = new RaftNode(new RaftConfig { Id = id, Prng = new Prng(id.Value) }, new RaftStart());
            Node.Bootstrap([.. founders.Select(f => ConfChange.Of(ConfChangeKind.AddVoter, f))]);
        }

        public RaftNode Node { get; }

        public List<byte[]> Disk { get; } = []; // Stands in for a write-ahead log.

        public string Value { get; private set; } = ""; // The state machine.

        public Dictionary<ulong, string> Reads { get; } = [];

        public void HandleReady()
        {
            while (Node.HasReady)
            {
                Ready ready = Node.TakeReady();
                Send(ready.Messages);
                if (ready.NeedsPersist)
                {
                    Disk.AddRange(ready.Entries.Select(e => RaftCodec.Encode(e)));
                    if (ready.HardState is { } state)
                    {
                        Disk.Add(RaftCodec.Encode(state));
                    }

                    // A real host calls fsync here if ready.MustSync is true.
                    Node.Persisted(ready.Number);
                    Send(ready.MessagesAfterPersist);
                }

                foreach (Entry entry in ready.Committed)
                {
                    Apply(entry);
                }

                Node.Applied(_applied);
                _waitingReads.AddRange(ready.ReadStates);
                foreach (ReadState read in _waitingReads.FindAll(r => r.Index <= _applied))
                {
                    Reads[read.Context] = Value;
                    _waitingReads.Remove(read);
                }
            }
        }

        private void Apply(Entry entry)
        {
            if (entry.Kind == EntryKind.ConfChange)
            {
                Node.ApplyConfChange(ConfChange.TryDecode(entry.Data, out ConfChange change)
                    ? change : throw new InvalidDataException($"entry {entry.Index} is damaged"));
            }
            else if (!entry.Data.IsEmpty) // A new leader's first entry is empty.
            {
                Value = Encoding.UTF8.GetString(entry.Data.Span);
            }

            _applied = entry.Index;
        }

        private void Send(IReadOnlyList<Message> messages)
        {
            foreach (Message message in messages)
            {
                _network.Enqueue(message);
            }
        }
    }
}
