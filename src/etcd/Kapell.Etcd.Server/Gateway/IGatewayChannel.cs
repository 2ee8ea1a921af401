using System.IO.Pipelines;
using Grpc.Core;
using Microsoft.AspNetCore.Http;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>The transport of one gateway call: plain HTTP or a WebSocket. Allows one send at a time.</summary>
internal interface IGatewayChannel : IAsyncDisposable
{
    /// <summary>The request bytes: a sequence of JSON values.</summary>
    PipeReader Requests { get; }

    /// <summary>True once a response was sent, so that an error must use the stream format.</summary>
    bool HasBegun { get; }

    /// <summary>Cancelled when the client disconnects.</summary>
    CancellationToken Gone { get; }

    /// <summary>The auth token, with or without "Bearer "; null if the client sent none.</summary>
    string? Authorization { get; }

    /// <summary>Sends the response of a unary call.</summary>
    Task AnswerAsync(byte[] json);

    /// <summary>Sends one response of a stream.</summary>
    /// <param name="line">The JSON, ending with a line feed.</param>
    /// <param name="cancellation">The call's cancellation token.</param>
    Task StreamAsync(byte[] line, CancellationToken cancellation);

    Task RefuseAsync(Status status);
}

/// <summary>The gateway channel for a plain HTTP request and its response.</summary>
internal sealed class HttpChannel(HttpContext context) : IGatewayChannel
{
    private const string ContentTypeOfGrpc = "Grpc-Metadata-Content-Type"; // grpc-gateway echoes the gRPC content type here.
    private bool _streams;

    public PipeReader Requests => context.Request.BodyReader;

    public bool HasBegun => context.Response.HasStarted || _streams;

    public CancellationToken Gone => context.RequestAborted;

    public string? Authorization => context.Request.Headers.Authorization.ToString() is { Length: > 0 } given ? given : null;

    public Task AnswerAsync(byte[] json)
    {
        context.Response.Headers[ContentTypeOfGrpc] = "application/grpc";
        return WriteWholeAsync(json);
    }

    public async Task StreamAsync(byte[] line, CancellationToken cancellation)
    {
        if (!_streams)
        {
            _streams = true;
            context.Response.Headers[ContentTypeOfGrpc] = "application/grpc";
            context.Response.ContentType = "application/json";
        }

        await context.Response.Body.WriteAsync(line, cancellation);
        await context.Response.Body.FlushAsync(cancellation);
    }

    public async Task RefuseAsync(Status status)
    {
        if (HasBegun)
        {
            await context.Response.Body.WriteAsync(GatewayJson.StreamRefusal(status), context.RequestAborted);
            return;
        }

        context.Response.StatusCode = GatewayJson.StatusOf(status.StatusCode);
        if (status.StatusCode == StatusCode.Unauthenticated)
        {
            context.Response.Headers.WWWAuthenticate = status.Detail;
        }

        await WriteWholeAsync(GatewayJson.Refusal(status));
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private Task WriteWholeAsync(byte[] json)
    {
        context.Response.ContentType = "application/json";
        context.Response.ContentLength = json.Length;
        return context.Response.Body.WriteAsync(json, context.RequestAborted).AsTask();
    }
}
