using System.Buffers;
using System.IO.Pipelines;
using Kapell.TestKit;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Connections;
using Xunit;
using static Kapell.Etcd.Tests.Http2.Http2Peer;

namespace Kapell.Etcd.Tests.Http2;

/// <summary>Tests a WINDOW_UPDATE that overflows the flow control window of one stream (RFC 9113 §6.9.1).</summary>
public sealed class StreamWindowTests : IHttp2Request
{
    private readonly TaskCompletionSource _aborted = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Fact]
    public async Task The_request_is_aborted_while_the_connection_stays_open()
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        Pipe toServer = new(), toClient = new();
        DefaultConnectionContext context = new("test", new Duplex(toServer.Reader, toClient.Writer),
            new Duplex(toClient.Reader, toServer.Writer));
        Task running = new Http2Connection(context, new Http2Options { Begin = (_, _) => this }, TimeProvider.System).RunAsync();
        await toServer.Writer.WriteAsync(
            (byte[])[.. Preface, .. Frame(4, 0, 0), .. Frame(1, 5, 1, Get), .. Frame(8, 0, 1, Number(int.MaxValue))], cancellation);
        await _aborted.Task.WaitAsync(Wait.Deadline, cancellation);
        Assert.False(running.IsCompleted);
        await toServer.Writer.CompleteAsync();
        await running.WaitAsync(Wait.Deadline, cancellation);
    }

    bool IHttp2Request.Data(ReadOnlySequence<byte> piece) => true;

    void IHttp2Request.End()
    {
        // The request stays open, like a watch.
    }

    void IHttp2Request.Abort() => _aborted.TrySetResult();

    void IHttp2Request.ServerStops() => Assert.Fail("the server does not stop");
}
