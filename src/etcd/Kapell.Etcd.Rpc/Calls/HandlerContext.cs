using Grpc.Core;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>The parts of <c>ServerCallContext</c> that all kinds of call share.</summary>
internal abstract class HandlerContext : ServerCallContext
{
    private Metadata? _trailers;

    /// <summary>The trailers that the handler added; null if it added none.</summary>
    protected Metadata? AddedTrailers => _trailers;

    protected override Metadata ResponseTrailersCore => _trailers ??= [];

    protected override Status StatusCore { get; set; }

    protected override WriteOptions? WriteOptionsCore { get; set; }

    protected override AuthContext AuthContextCore => new("", []);

    protected override ContextPropagationToken CreatePropagationTokenCore(ContextPropagationOptions? options) =>
        throw new NotSupportedException("context propagation is not supported");
}
