using Grpc.Core;
using Kapell.Etcd.Protocol;
using Xunit;

namespace Kapell.Etcd.Tests.Client;

public sealed class RequestStreamsTests
{
    [Fact]
    public async Task A_write_to_a_disposed_call_fails_as_a_cancellation_or_as_a_failed_call()
    {
        await Assert.ThrowsAsync<OperationCanceledException>(
            () => new Disposed().SendAsync("", isLast: false, new CancellationToken(true)));
        await Assert.ThrowsAsync<RpcException>(() => new Disposed().SendAsync("", isLast: false, CancellationToken.None));
    }

    private sealed class Disposed : IClientStreamWriter<string>
    {
        public WriteOptions? WriteOptions { get; set; }

        public Task WriteAsync(string message) => throw new ObjectDisposedException("call");

        public Task WriteAsync(string message, CancellationToken cancellationToken) => WriteAsync(message);

        public Task CompleteAsync() => Task.CompletedTask;
    }
}
