using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Rpc;

/// <summary>The log messages of ports and calls, in one place so that their texts are constant and easy to find.</summary>
internal static partial class RpcLog
{
    [LoggerMessage(EventId = 1024, Level = LogLevel.Warning, Message = "rejected connection on {Endpoint} endpoint: {RemoteAddr}: {Error}")]
    public static partial void ConnectionRejected(ILogger logger, string endpoint, string remoteAddr, string error);
}
