using Kapell.Base;
using Kapell.Etcd.Rpc.Http2;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for keepalive pings to idle clients, shared by the member and the gRPC proxy.</summary>
/// <remarks>etcd: server/etcdmain/config.go, server/etcdmain/grpc_proxy.go</remarks>
internal sealed class KeepAliveFlags(FlagSet flags)
{
    private readonly FlagValue<TimeSpan> _interval = flags.Duration(
        "grpc-keepalive-interval", TimeSpan.FromHours(2),
        "A client that has said nothing for so long is asked whether it is there (0 to disable, at least 1s).");

    private readonly FlagValue<TimeSpan> _timeout = flags.Duration(
        "grpc-keepalive-timeout", TimeSpan.FromSeconds(20),
        "The connection of one that does not answer for so long is closed (0 to disable).");

    public KeepAlivePolicy? Policy => KeepAlivePolicy.Of(_interval.Value, _timeout.Value);
}
