using Kapell.Etcd.Proxy.Shared;

namespace Kapell.Etcd.Proxy.Watches;

/// <summary>One client's Watch stream, with its watches by client-side watch ID.</summary>
internal sealed class WatchBranch : Branch
{
    private readonly HashSet<WatchReceiver> _receivers = [];
    private readonly Dictionary<long, WatchReceiver> _named = [];
    private long _nextId;

    public bool Has(long id) => _named.ContainsKey(id);

    public WatchReceiver? Find(long id) => _named.GetValueOrDefault(id);

    /// <param name="receiver">A new watch; its ID is already set if the client chose one.</param>
    public void Add(WatchReceiver receiver)
    {
        _receivers.Add(receiver);
        if (receiver.Id is { } id)
        {
            _named.Add(id, receiver);
        }
    }

    /// <summary>
    /// Assigns the next free watch ID, unless the client chose one. Called once the member has created the watch, so refused watches use no
    /// ID.
    /// </summary>
    public void Name(WatchReceiver receiver)
    {
        if (receiver.Id is null)
        {
            while (_named.ContainsKey(_nextId))
            {
                _nextId++;
            }

            receiver.Id = _nextId++;
            _named.Add(receiver.Id.Value, receiver);
        }
    }

    public void Remove(WatchReceiver receiver)
    {
        _receivers.Remove(receiver);
        if (receiver.Id is { } id)
        {
            _named.Remove(id);
        }
    }

    public WatchReceiver[] RemoveAll()
    {
        WatchReceiver[] all = [.. _receivers];
        _receivers.Clear();
        _named.Clear();
        return all;
    }
}
