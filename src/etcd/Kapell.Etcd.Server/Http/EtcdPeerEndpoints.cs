using System.Buffers.Binary;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Logging;
using Kapell.Etcd.Server.Peers;
using Kapell.Raft;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace Kapell.Etcd.Server.Http;

/// <summary>
/// etcd's peer protocol, for <c>--follow-etcd</c>. A receiver opens the stream on which it gets messages; without one they are posted.
/// The stream msgapp carries nothing here, but without it etcd takes this member for unreachable and refuses membership changes.
/// </summary>
/// <remarks>etcd: server/etcdserver/api/rafthttp/http.go, stream.go</remarks>
internal sealed class EtcdPeerEndpoints(EtcdPeers peers, ReplicaHost host, PeerTransport transport, SnapshotReceiver snapshots)
{
    private const string VersionHeader = "X-Server-Version";
    private const int MessageBytesMax = 128 << 20;
    private static readonly TimeSpan LinkHeartbeatEvery = TimeSpan.FromMilliseconds(500), SilenceMax = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan RedialPause = TimeSpan.FromSeconds(1), FullWait = TimeSpan.FromMilliseconds(5);

    /// <param name="guarded">Runs a handler if the caller is a member of this cluster.</param>
    public void Map(WebApplication app, Func<HttpContext, Func<HttpContext, MemberId, Task>, Task> guarded)
    {
        RequestDelegate Serve(Func<HttpContext, MemberId, Task> handler) => async context =>
        {
            // etcd reads the version before the status, and names the receiver of a posted message only inside it.
            context.Response.Headers[VersionHeader] = EtcdVersion.Server;
            context.Response.Headers[PeerProtocol.ClusterHeader] = HexId.Of(transport.Context.ClusterId);
            context.Request.Headers.TryAdd(PeerProtocol.ToHeader, HexId.Of(transport.Context.Self));
            try
            {
                await guarded(context, handler);
            }
            catch (Exception e) when (e is InvalidDataException or IOException && !context.Response.HasStarted)
            {
                ServerLog.PeerRefused(transport.Context.Logger, $"{context.Request.Headers[PeerProtocol.FromHeader]}", context.Request.Path,
                    e.Message);
                context.Response.StatusCode = StatusCodes.Status500InternalServerError;
            }
        };

        app.MapPost("/raft", Serve(MessageAsync));
        app.MapPost("/raft/snapshot", Serve(SnapshotAsync));
        app.MapGet("/raft/stream/message/{from}", Serve(MessageStreamAsync));
        app.MapGet("/raft/stream/msgapp/{from}", Serve(IdleStreamAsync));
        app.MapGet("/raft/probing", context =>
            context.Response.WriteAsync($$"""{"OK":true,"Now":"{{host.Shared.Time.GetUtcNow():O}}"}""", context.RequestAborted));
    }

    private static async Task<EtcdMessage> ReadAsync(Stream body, long? length, CancellationToken cancellation)
    {
        if (length is not (> 0 and <= MessageBytesMax))
        {
            throw new InvalidDataException($"a message must have a length of at most {MessageBytesMax} bytes");
        }

        byte[] bytes = new byte[length.Value];
        await body.ReadExactlyAsync(bytes, cancellation);
        return EtcdMessage.Parser.ParseFrom(bytes);
    }

    private static async Task<EtcdMessage> ReadFrameAsync(Stream body, CancellationToken cancellation)
    {
        byte[] length = new byte[sizeof(long)];
        await body.ReadExactlyAsync(length, cancellation);
        return await ReadAsync(body, BinaryPrimitives.ReadInt64BigEndian(length), cancellation);
    }

    private void CheckAddresses(EtcdMessage message, MemberId from)
    {
        if (message.From != from.Value || message.To != transport.Context.Self)
        {
            throw new InvalidDataException($"a message from {message.From:x} to {message.To:x}");
        }
    }

    private async Task DeliverAsync(EtcdMessage message, MemberId from, EtcdRelease release, CancellationToken cancellation)
    {
        CheckAddresses(message, from);
        while (host.IsFull)
        {
            await Task.Delay(FullWait, host.Shared.Time, cancellation);
        }

        if (peers.Translator.FromEtcd(message, release) is { } translated)
        {
            host.Received(translated);
        }
    }

    private async Task MessageAsync(HttpContext context, MemberId from)
    {
        EtcdMessage message = await ReadAsync(context.Request.Body, context.Request.ContentLength, context.RequestAborted);
        await DeliverAsync(message, from, EtcdRelease.Parse(context.Request.Headers[VersionHeader].ToString()), context.RequestAborted);
        context.Response.StatusCode = StatusCodes.Status204NoContent;
    }

    // The body is one framed message, and then the leader's database.
    private async Task SnapshotAsync(HttpContext context, MemberId from)
    {
        EtcdMessage message = await ReadFrameAsync(context.Request.Body, context.RequestAborted);
        CheckAddresses(message, from);
        host.Received(await snapshots.TakeFromEtcdAsync(message, context.Request.Body, context.RequestAborted));
        context.Response.StatusCode = StatusCodes.Status204NoContent;
    }

    private async Task MessageStreamAsync(HttpContext context, MemberId from)
    {
        EtcdPeers.Outbox outbox = new();
        using CancellationTokenSource ended = new();
        peers.Attach(from, outbox);
        Task listening = ListenAsync(from, ended.Token);
        try
        {
            await StreamAsync(context, from, outbox, EtcdPeers.Frame(new EtcdMessage { Type = EtcdMessage.Types.Kind.Heartbeat }));
        }
        finally
        {
            peers.Detach(from, outbox);
            await ended.CancelAsync();
            await listening;
        }
    }

    /// <summary>Keeps the opposite stream open. Posted messages overtake each other, and under load a follower then falls behind.</summary>
    private async Task ListenAsync(MemberId from, CancellationToken ended)
    {
        while (!ended.IsCancellationRequested)
        {
            foreach (string url in transport.UrlsOf(from.Value))
            {
                try
                {
                    await ReadStreamAsync(from, url, ended);
                }
                catch (Exception e) when (e is HttpRequestException or IOException or InvalidDataException or OperationCanceledException)
                {
                    ServerLog.PeerTrouble(transport.Context.Logger, from, "etcd's stream", e.Message);
                }
            }

            await Task.Delay(RedialPause, host.Shared.Time, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task ReadStreamAsync(MemberId from, string url, CancellationToken ended)
    {
        PeerContext self = transport.Context;
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(ended);
        deadline.CancelAfter(SilenceMax);
        using HttpRequestMessage request = self.Request(HttpMethod.Get, url, $"/raft/stream/message/{self.Self:x}", from);
        request.Headers.Add(VersionHeader, EtcdVersion.Server);
        using HttpResponseMessage response = await self.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, deadline.Token);
        await using Stream body = await response.EnsureSuccessStatusCode().Content.ReadAsStreamAsync(deadline.Token);
        response.Headers.TryGetValues(VersionHeader, out IEnumerable<string>? versions);
        EtcdRelease release = EtcdRelease.Parse(versions?.First());
        while (true)
        {
            deadline.CancelAfter(SilenceMax);
            EtcdMessage message = await ReadFrameAsync(body, deadline.Token);
            if (message.From != 0) // a link heartbeat has no sender
            {
                await DeliverAsync(message, from, release, ended);
            }
        }
    }

    // After one failed POST, etcd takes this member for inactive until a stream connects. So this one ends cleanly after 20 heartbeats.
    private async Task IdleStreamAsync(HttpContext context, MemberId from)
    {
        byte[] linkHeartbeat = [0];
        for (int beat = 0; beat < 20; beat++)
        {
            await context.Response.Body.WriteAsync(linkHeartbeat, context.RequestAborted);
            await Task.Delay(LinkHeartbeatEvery, host.Shared.Time, context.RequestAborted);
        }
    }

    // The stream ends at the caller's removal. Its next attempt gets 410, at which it exits, and its clients turn to other members.
    private async Task StreamAsync(HttpContext context, MemberId from, EtcdPeers.Outbox outbox, byte[] linkHeartbeat)
    {
        await using ITimer timer = host.Shared.Time.CreateTimer(_ => outbox.Offer(linkHeartbeat), null, TimeSpan.Zero, LinkHeartbeatEvery);
        while (!transport.Removed.Contains(from.Value))
        {
            peers.AttachIfNone(from, outbox);
            await context.Response.Body.WriteAsync(await outbox.TakeAsync(context.RequestAborted), context.RequestAborted);
        }
    }
}
