using Grpc.Core;

namespace Kapell.Etcd.Proxy.Forwarding;

/// <summary>Changes that a proxy makes to the messages of one method.</summary>
internal sealed record MessageView
{
    public static MessageView None { get; } = new();

    public Func<byte[], byte[]> Request { get; init; } = static bytes => bytes;

    public Func<byte[], byte[]> Response { get; init; } = static bytes => bytes;

    /// <summary>Answers a request in the proxy. If it is null or returns null, the request is forwarded to a member.</summary>
    public Func<byte[], ServerCallContext, Task<byte[]?>>? Answer { get; init; }
}
