using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Shared;

namespace Kapell.Etcd.Proxy.KeepAlives;

/// <summary>
/// Multiplexes the keep-alives of many clients over one stream, coalescing queued renewals of the same lease. A renewal that was already
/// sent is not shared: the lease may have been renewed and have ended before the later client asked.
/// </summary>
/// <remarks>etcd: server/proxy/grpcproxy/lease.go</remarks>
/// <param name="ask">Queues a request to the member, preserving order.</param>
internal sealed class KeepAliveTrunk(Action<IMessage> ask) : ITrunk<KeepAliveBranch>
{
    private readonly Dictionary<long, Renewal> _waiting = []; // Renewals not sent yet, by lease ID.
    private readonly Queue<Renewal> _asked = new(); // All unanswered renewals, in order.

    public void Take(KeepAliveBranch branch, byte[] request)
    {
        LeaseKeepAliveRequest asked = LeaseKeepAliveRequest.Parser.ParseFrom(request);
        branch.Asked();
        if (!_waiting.TryGetValue(asked.ID, out Renewal? renewal))
        {
            _waiting.Add(asked.ID, renewal = new Renewal(asked.ID));
            _asked.Enqueue(renewal);
            ask(asked);
        }

        renewal.Branches.Add(branch);
    }

    public void AskedAll(KeepAliveBranch branch) => branch.AskedAll();

    public void Sends(IMessage request) => _waiting.Remove(((LeaseKeepAliveRequest)request).ID);

    public void Received(byte[] response)
    {
        LeaseKeepAliveResponse answer = LeaseKeepAliveResponse.Parser.ParseFrom(response);
        if (!_asked.TryPeek(out Renewal? renewal) || renewal.Lease != answer.ID || _waiting.GetValueOrDefault(renewal.Lease) == renewal)
        {
            throw new InvalidDataException($"a member sent an unrequested keep-alive response for lease {answer.ID:x}");
        }

        _asked.Dequeue();
        foreach (KeepAliveBranch branch in renewal.Branches)
        {
            branch.Give(answer, response.Length);
            branch.Answered();
        }
    }

    /// <summary>Detaches a client. Its pending renewals are still sent.</summary>
    public void Leave(KeepAliveBranch branch)
    {
        foreach (Renewal renewal in _asked)
        {
            renewal.Branches.RemoveAll(b => b == branch);
        }
    }

    /// <summary>One keep-alive request to the member, with the clients that wait for it.</summary>
    private sealed class Renewal(long lease)
    {
        public long Lease => lease;

        /// <summary>The waiting clients, once per request that each made.</summary>
        public List<KeepAliveBranch> Branches { get; } = [];
    }
}
