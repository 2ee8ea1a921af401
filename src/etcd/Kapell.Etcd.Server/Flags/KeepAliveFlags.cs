using Kapell.Base;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for keepalive pings to idle clients, shared by the member and the gRPC proxy.</summary>
/// <remarks>etcd: server/etcdmain/config.go, server/etcdmain/grpc_proxy.go</remarks>
internal sealed class KeepAliveFlags(FlagSet flags)
{
    private readonly FlagValue<TimeSpan> _interval = flags.Duration(
        "grpc-keepalive-interval", TimeSpan.FromHours(2),
        "Idle time after which the server sends a keepalive ping to a client (0 to disable, at least 1s).");

    private readonly FlagValue<TimeSpan> _timeout = flags.Duration(
        "grpc-keepalive-timeout", TimeSpan.FromSeconds(20),
        "Time to wait for a response to a keepalive ping before closing the connection (0 to disable).");

    public KeepAlivePolicy? Policy => KeepAlivePolicy.Of(_interval.Value, _timeout.Value);
}
