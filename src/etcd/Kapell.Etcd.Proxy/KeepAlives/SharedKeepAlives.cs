using Google.Protobuf;
using Kapell.Etcd.Proxy.Shared;
using Kapell.Etcd.Proxy.Forwarding;

namespace Kapell.Etcd.Proxy.KeepAlives;

/// <summary>The LeaseKeepAlive calls of a proxy.</summary>
/// <param name="upstreams">The members to forward to.</param>
/// <param name="view">Changes to messages to and from the member.</param>
/// <param name="requestBytesMax">The largest request that a member accepts.</param>
internal sealed class SharedKeepAlives(Upstreams upstreams, MessageView view, int requestBytesMax, TimeProvider time)
    : SharedStreams<KeepAliveTrunk, KeepAliveBranch>(upstreams, view, requestBytesMax, time)
{
    public const string Method = "/etcdserverpb.Lease/LeaseKeepAlive";

    protected override KeepAliveTrunk Begin(Action<IMessage> ask) => new(ask);
}
