using System.Buffers;
using System.Net;
using System.Net.Sockets;
using Kapell.TestKit;
using Kapell.Transport.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting;
using Xunit;

namespace Kapell.Etcd.Tests.Http;

public sealed class SocketBlocksTests
{
    [Fact]
    public void A_block_is_reused_only_after_it_was_returned()
    {
        using MemoryPool<byte> blocks = new SocketBlocks().Create();
        IMemoryOwner<byte> first = blocks.Rent(4096);
        using IMemoryOwner<byte> second = blocks.Rent();
        Assert.NotSame(first, second);
        Assert.Equal(blocks.MaxBufferSize, first.Memory.Length);
        first.Dispose();
        Assert.Same(first, blocks.Rent(1));
    }

    [Fact]
    public void Renting_more_than_the_block_size_throws()
    {
        using MemoryPool<byte> blocks = new SocketBlocks().Create();
        Assert.Throws<ArgumentOutOfRangeException>(() => blocks.Rent(blocks.MaxBufferSize + 1));
    }

    /// <summary>
    /// Regression: Kestrel registers its own memory pool and the last registration wins, so <c>SocketBlocks</c> was never used.
    /// </summary>
    [Fact]
    public async Task Kestrel_connections_use_the_pool()
    {
        TaskCompletionSource<object?> pool = new(TaskCreationOptions.RunContinuationsAsynchronously);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore();
        builder.WebHost.UseSockets();
        SocketBlocks.Use(builder.Services);
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, port => port.Use(_ => connection =>
        {
            pool.SetResult(connection.Features.Get<IMemoryPoolFeature>()?.MemoryPool);
            return Task.CompletedTask;
        })));
        await using WebApplication app = builder.Build();
        await app.StartAsync(TestContext.Current.CancellationToken);
        using TcpClient client = new();
        await client.ConnectAsync(IPEndPoint.Parse(new Uri(app.Urls.Single()).Authority), TestContext.Current.CancellationToken);
        Assert.IsType<SocketBlocks>(await pool.Task.WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken));
    }
}
