using Google.Protobuf;
using Kapell.Etcd.Proxy.Shared;
using Kapell.Etcd.Proxy.Forwarding;

namespace Kapell.Etcd.Proxy.Watches;

/// <summary>The Watch calls of a proxy. Client watches on the same range are coalesced into one at the member.</summary>
/// <param name="upstreams">The members to forward to.</param>
/// <param name="view">Changes to messages to and from the member.</param>
/// <param name="requestBytesMax">The largest request that a member accepts.</param>
internal sealed class SharedWatches(Upstreams upstreams, MessageView view, int requestBytesMax, TimeProvider time)
    : SharedStreams<WatchTrunk, WatchBranch>(upstreams, view, requestBytesMax, time)
{
    private long _sparedBefore; // Responses saved on streams that have ended.

    /// <summary>
    /// The savings from coalescing: client watches that share another's, and event responses that members did not have to send.
    /// </summary>
    public (long Watches, long Responses) Spared
    {
        get
        {
            lock (Gate)
            {
                return (Trunks.Sum(static t => t.Receivers - t.Feeds), _sparedBefore + Trunks.Sum(static t => t.Spared));
            }
        }
    }

    protected override WatchTrunk Begin(Action<IMessage> ask) => new(ask);

    protected override void Ended(WatchTrunk trunk) => _sparedBefore += trunk.Spared;
}
