using System.Net;
using System.Net.Sockets;
using Kapell.Kubelet.Server;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the idle timeout of exec, attach and port-forward streams.</summary>
public class IdleStreamTests
{
    [Fact]
    public async Task A_stream_ends_when_nothing_is_sent_for_too_long()
    {
        FakeTimeProvider time = new();
        (IdleLimitedStream stream, TcpClient other) = await ConnectAsync(TimeSpan.FromMinutes(5), time);
        await using NetworkStream there = other.GetStream();
        byte[] buffer = new byte[1];
        for (int i = 0; i < 3; i++)
        {
            time.Advance(TimeSpan.FromMinutes(4));
            await there.WriteAsync(buffer, TestContext.Current.CancellationToken);
            Assert.Equal(1, await stream.ReadAsync(buffer, TestContext.Current.CancellationToken));
            time.Advance(TimeSpan.FromMinutes(4));
            await stream.WriteAsync(buffer, TestContext.Current.CancellationToken);
            Assert.Equal(1, await there.ReadAsync(buffer, TestContext.Current.CancellationToken));
        }

        ValueTask<int> waiting = stream.ReadAsync(buffer, TestContext.Current.CancellationToken);
        time.Advance(TimeSpan.FromMinutes(4));
        Assert.False(waiting.IsCompleted);
        time.Advance(TimeSpan.FromMinutes(2));
        Assert.Equal(0, await waiting);
        Assert.Equal(0, await there.ReadAsync(buffer, TestContext.Current.CancellationToken));
        await stream.DisposeAsync();
    }

    [Fact]
    public async Task Without_a_timeout_an_idle_stream_stays_open()
    {
        FakeTimeProvider time = new();
        (IdleLimitedStream stream, TcpClient other) = await ConnectAsync(TimeSpan.Zero, time);
        time.Advance(TimeSpan.FromDays(400));
        await other.GetStream().WriteAsync(new byte[1], TestContext.Current.CancellationToken);
        Assert.Equal(1, await stream.ReadAsync(new byte[1], TestContext.Current.CancellationToken));
        await stream.DisposeAsync();
        other.Dispose();
    }

    private static async Task<(IdleLimitedStream Stream, TcpClient Other)> ConnectAsync(TimeSpan idleMax, TimeProvider time)
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        TcpClient client = new();
        await client.ConnectAsync((IPEndPoint)listener.LocalEndpoint, TestContext.Current.CancellationToken);
        return (new IdleLimitedStream(client.GetStream(), idleMax, time),
            await listener.AcceptTcpClientAsync(TestContext.Current.CancellationToken));
    }
}
