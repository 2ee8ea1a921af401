using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>A checkpoint's state, advanced by the committed entries that are applied while the log is read, before Raft runs.</summary>
/// <param name="applier">Holds the checkpoint's content.</param>
internal sealed class ReplayedState(Applier applier, CheckpointHead? checkpoint)
{
    private ConfState _conf = checkpoint is null ? ConfState.Empty : CheckpointContent.MetadataOf(checkpoint).ConfState;

    public LogPosition Position { get; private set; } = checkpoint is null ? default : CheckpointContent.MetadataOf(checkpoint).Position;

    /// <summary>The metadata that a checkpoint of this state would have.</summary>
    public CheckpointHead HeadIn(ulong cluster) => CheckpointContent.HeadOf(cluster, Position, _conf, applier);

    /// <exception cref="InvalidDataException">The entry is malformed.</exception>
    public void Apply(Entry entry)
    {
        Check.That(entry.Index == Position.Index.Next());
        if (entry.Kind == EntryKind.ConfChange)
        {
            _conf = ChangeMembers(entry, _conf, applier.Members);
        }
        else if (!entry.Data.IsEmpty)
        {
            applier.Replay(Command.Decode(entry.Data.Span), entry.Index.Value);
        }

        Position = entry.Position;
    }

    /// <summary>Applies a membership change, unless the replica would refuse it, and returns the configuration after it.</summary>
    public static ConfState ChangeMembers(Entry entry, ConfState conf, MemberRegistry members)
    {
        if (!ConfChange.TryDecode(entry.Data, out ConfChange change))
        {
            throw new InvalidDataException($"log entry {entry.Index} is not a valid membership change");
        }

        if (members.Apply(change, MembershipContext.Decode(change.Context)) is not null)
        {
            return conf;
        }

        return conf.After(change) ?? throw new InvalidDataException($"log entry {entry.Index} would result in an invalid membership");
    }
}
