using System.Net;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Sends copies of requests to a route's mirrors, after the response. A mirror must not slow the route down, so a copy is dropped if its
/// body is large or too many copies are unanswered, and answers and errors are ignored.
/// </summary>
internal sealed class RequestMirror(BackendClients clients, TimeProvider time)
{
    private const int BodyBytesMax = 1 << 20, PendingBytesMax = 32 << 20, CopyBytes = 128 << 10;
    private const double GoldenRatio = 0.6180339887498949;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);
    private long _turn;
    private long _pendingBytes;

    /// <summary>Runs <paramref name="forward"/>, then starts the copies.</summary>
    public async Task AroundAsync(HttpContext context, IngressBackend backend, TrafficBudget.Lease lease, HttpTransformer transformer,
        Func<Task> forward)
    {
        bool hasBody = RequestShape.Of(context, backend).HasBody;
        await using Recording body = new(context.Request.Body, lease);
        context.Request.Body = body;
        await forward();
        long turn = Interlocked.Increment(ref _turn);
        foreach ((IngressBackend mirror, double share) in backend.Mirrors)
        {
            IReadOnlyList<EndPoint> endpoints = mirror.Endpoints;
            if (turn * GoldenRatio % 1 < share && endpoints.Count > 0 && (!hasBody || body.IsComplete) && _pendingBytes < PendingBytesMax)
            {
                EndPoint endpoint = endpoints[(int)(turn % endpoints.Count)];
                HttpRequestMessage copy = new()
                {
                    Method = HttpMethod.Parse(context.Request.Method),
                    Content = hasBody ? new ByteArrayContent(body.ToArray()) : null,
                    Version = mirror.Transport.IsHttp2 ? HttpVersion.Version20 : HttpVersion.Version11,
                    VersionPolicy = HttpVersionPolicy.RequestVersionExact,
                };
                await transformer.TransformRequestAsync(context, copy, mirror.ServerOf(endpoint), CancellationToken.None);
                _ = SendAsync(clients.For(mirror, endpoint), copy);
            }
        }
    }

    private async Task SendAsync(HttpMessageInvoker client, HttpRequestMessage copy)
    {
        long bytes = CopyBytes + (copy.Content?.Headers.ContentLength ?? 0);
        Interlocked.Add(ref _pendingBytes, bytes);
        using CancellationTokenSource late = new(Timeout, time);
        try
        {
            (await client.SendAsync(copy, late.Token)).Dispose();
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            // The Gateway API requires that a mirror's answer is ignored.
        }
        finally
        {
            Interlocked.Add(ref _pendingBytes, -bytes);
            copy.Dispose();
        }
    }

    /// <summary>Keeps the bytes that are read from a request's body.</summary>
    private sealed class Recording(Stream body, TrafficBudget.Lease lease) : MemoryStream
    {
        private bool _isTooLong;

        public bool IsComplete { get; private set; }

        public override bool CanSeek => false;

        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            int count = await body.ReadAsync(buffer, cancellationToken);
            _isTooLong = _isTooLong || Length + count > BodyBytesMax || !lease.TryGrow(2 * count);
            Write(buffer.Span[..(_isTooLong ? 0 : count)]);
            IsComplete = count == 0 && !buffer.IsEmpty && !_isTooLong;
            return count;
        }
    }
}
