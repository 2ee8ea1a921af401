using Kapell.Base;

namespace Kapell.Raft;

internal readonly record struct PendingRead(MemberId From, ulong Context, LogIndex Index);

/// <summary>
/// Reads that wait until a majority has confirmed our leadership (thesis §6.4). Reads are numbered within a term (their position). A
/// heartbeat carries the newest position and its response confirms all up to it, so one round serves any number of reads.
/// </summary>
internal sealed class ReadQueue
{
    private readonly Queue<PendingRead> _unconfirmed = new();
    private readonly Dictionary<MemberId, ulong> _acknowledged = [];
    private ulong _confirmed;

    public int Count => _unconfirmed.Count;

    /// <summary>The newest position that a majority has confirmed.</summary>
    public ulong Confirmed => _confirmed;

    /// <summary>The position of the newest pending read, for heartbeats to carry; zero if none is pending.</summary>
    public ulong Position => _unconfirmed.Count == 0 ? 0 : _confirmed + (ulong)_unconfirmed.Count;

    public void Add(PendingRead read) => _unconfirmed.Enqueue(read);

    public void Acknowledge(MemberId from, ulong position)
    {
        // Ignore an acknowledgement of a position that was never sent.
        bool known = position <= _confirmed + (ulong)_unconfirmed.Count;
        if (known && position > _acknowledged.GetValueOrDefault(from))
        {
            _acknowledged[from] = position;
        }
    }

    public List<PendingRead> TakeConfirmed(Membership members)
    {
        List<PendingRead> confirmed = [];
        ulong position = members.Quorum((id, _) => _acknowledged.GetValueOrDefault(id));
        Check.That(position <= _confirmed + (ulong)_unconfirmed.Count);
        while (_confirmed < position)
        {
            confirmed.Add(_unconfirmed.Dequeue());
            _confirmed++;
        }

        return confirmed;
    }

    public void Clear()
    {
        _unconfirmed.Clear();
        _acknowledged.Clear();
        _confirmed = 0;
    }
}
