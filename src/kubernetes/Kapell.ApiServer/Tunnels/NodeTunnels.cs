using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Component.Ports;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Tunnels;

/// <summary>
/// Keeps the idle connections that nodes offer, and turns one into a connection to a target; see <see cref="TunnelProtocol"/>.
/// </summary>
internal sealed class NodeTunnels(TimeProvider time) : IPathEndpoint
{
    private const string NodeUser = "system:node:";
    private const int IdleMax = 16; // for each node
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(8), OfferMax = TimeSpan.FromSeconds(20);

    /// <summary>How long a node without an idle connection still counts as tunnelled, because it is about to offer the next.</summary>
    private static readonly TimeSpan ExpectedFor = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new(); // guards _nodes, and the counts and times in it
    private readonly Dictionary<string, Offers> _nodes = new(StringComparer.Ordinal);

    public string Path => TunnelProtocol.Path;

    /// <summary>The names of the nodes that offer connections.</summary>
    public IReadOnlyList<string> Nodes()
    {
        lock (_gate)
        {
            foreach ((string node, _) in _nodes.Where(n => n.Value.Idle == 0 && time.GetElapsedTime(n.Value.LastOffer) > ExpectedFor))
            {
                _nodes.Remove(node);
            }

            return [.. _nodes.Keys];
        }
    }

    /// <exception cref="SocketException">The node offers no connection, or cannot reach the target.</exception>
    public async Task<Stream> ConnectAsync(string node, IPEndPoint target, CancellationToken cancellation)
    {
        Dial dial = new(target);
        using CancellationTokenSource late = new(OfferMax, time);
        using CancellationTokenRegistration cancelled = cancellation.Register(() => dial.Result.TrySetCanceled(cancellation));
        using CancellationTokenRegistration given = late.Token.Register(() => dial.Fail($"node {node} offers no tunnel to {target}"));
        if (!Count(node, 0).Offers.Dials.Writer.TryWrite(dial))
        {
            dial.Fail($"too many connections wait for a tunnel of node {node}");
        }

        return await dial.Result.Task;
    }

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (!user.Name.StartsWith(NodeUser, StringComparison.Ordinal) || !user.Groups.Contains("system:nodes"))
        {
            throw new StatusException(Status.Forbidden(new GroupResource("", ""), "", $"only a node can offer a tunnel, not {user.Name}"));
        }

        if (context.Features.Get<IHttpUpgradeFeature>() is not { IsUpgradableRequest: true } upgrade
            || context.Request.Headers.Upgrade != TunnelProtocol.Upgrade)
        {
            throw new StatusException(Status.BadRequest($"a tunnel needs HTTP/1.1 and the header Upgrade: {TunnelProtocol.Upgrade}"));
        }

        string node = user.Name[NodeUser.Length..];
        (Offers offers, int idle) = Count(node, 1);
        LentStream? lent;
        try
        {
            if (idle > IdleMax)
            {
                throw new StatusException(Status.BadRequest($"node {node} has {IdleMax} idle tunnels already"));
            }

            context.Response.Headers.Upgrade = TunnelProtocol.Upgrade;
            lent = await ServeAsync(node, offers.Dials, await upgrade.UpgradeAsync(), cancellation);
        }
        finally
        {
            Count(node, -1);
        }

        if (lent is null)
        {
            return;
        }

        // A node hangs up right after its answer, which the borrower has yet to read. Any other cancellation cuts the stream.
        using CancellationTokenRegistration cut = cancellation.Register(() =>
        {
            if (!context.RequestAborted.IsCancellationRequested)
            {
                lent.Dispose();
            }
        });
        await lent.ReceiveAsync();
    }

    private (Offers Offers, int Idle) Count(string node, int change)
    {
        lock (_gate)
        {
            Offers offers = _nodes.TryGetValue(node, out Offers? known) ? known : _nodes[node] = new Offers();
            offers.LastOffer = change == 0 ? offers.LastOffer : time.GetTimestamp();
            return (offers, offers.Idle += change);
        }
    }

    /// <returns>The stream that a caller has got; null if the connection is lost, or no longer wanted.</returns>
    private async Task<LentStream?> ServeAsync(string node, Channel<Dial> dials, Stream stream, CancellationToken cancellation)
    {
        while (true)
        {
            Dial? dial = await NextAsync(dials.Reader, cancellation);
            string? answer = await AskAsync(stream, dial?.Target.ToString() ?? "", cancellation);
            if (answer is null)
            {
                _ = dial is not null && dials.Writer.TryWrite(dial); // for another connection; a full queue lets the dial time out
                return null;
            }

            if (dial is not null && answer == TunnelProtocol.Connected)
            {
                LentStream lent = new(stream);
                return dial.Result.TrySetResult(lent) ? lent : null;
            }

            dial?.Fail($"node {node} cannot connect to {dial.Target}: {VisibleText.Line(answer)}");
        }
    }

    /// <returns>Null if a ping is due.</returns>
    private async Task<Dial?> NextAsync(ChannelReader<Dial> dials, CancellationToken cancellation)
    {
        using CancellationTokenSource ping = new(TunnelProtocol.PingEvery, time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, ping.Token);
        try
        {
            Dial dial;
            while ((dial = await dials.ReadAsync(both.Token)).Result.Task.IsCompleted)
            {
                // Its caller has given up.
            }

            return dial;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return null;
        }
    }

    /// <returns>Null if the connection is lost.</returns>
    private async Task<string?> AskAsync(Stream stream, string line, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(AnswerMax, time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            await stream.WriteAsync(TunnelProtocol.Line(line), both.Token);
            return await StreamLines.ReadAsync(stream, TunnelProtocol.LineBytesMax, both.Token);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            return null;
        }
    }

    private sealed class Offers
    {
        public Channel<Dial> Dials { get; } = Channel.CreateBounded<Dial>(1024);

        public int Idle { get; set; }

        public long LastOffer { get; set; }
    }

    private sealed record Dial(IPEndPoint Target)
    {
        public TaskCompletionSource<Stream> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Fail(string why) => Result.TrySetException(new SocketException((int)SocketError.HostUnreachable, why));
    }
}
