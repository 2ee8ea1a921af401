using System.Buffers;
using System.Net;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Transport;

/// <summary>
/// One HTTP/2 stream as the request of an <see cref="HttpContext"/>. Its path is not decoded: <c>RequestTarget</c> does that.
/// </summary>
internal sealed class Http2Exchange
    : IHttp2Request, IThreadPoolWorkItem, IHttpRequestFeature, IHttpRequestLifetimeFeature, IHttpRequestBodyDetectionFeature
{
    private static readonly TimeSpan LastBytesMax = TimeSpan.FromSeconds(30);
    private readonly Http2Server _server;
    private readonly Http2Connection _connection;
    private readonly Http2Stream _stream;
    private readonly RequestBody _request;
    private readonly Http2Response _response;

    public Http2Exchange(Http2Server server, Http2Connection connection, Http2Stream stream)
    {
        (_server, _connection, _stream, CanHaveBody) = (server, connection, stream, !stream.IsReceiveClosed);
        Body = _request = new RequestBody(connection, stream);
        _response = new Http2Response(connection, stream, server.Time);
        RequestAborted = stream.Ending;
    }

    public string Protocol { get; set; } = HttpProtocol.Http2;

    public string Scheme { get; set; } = "https";

    public string Method { get; set; } = "";

    public string PathBase { get; set; } = "";

    public string Path { get; set; } = "";

    public string QueryString { get; set; } = "";

    public string RawTarget { get; set; } = "";

    public IHeaderDictionary Headers { get; set; } = new HeaderDictionary(8);

    public Stream Body { get; set; }

    public bool CanHaveBody { get; }

    public CancellationToken RequestAborted { get; set; }

    /// <summary>Reads the request's head.</summary>
    /// <returns>Null if the client has given the request up, or the request is malformed; the response then has its status.</returns>
    public HttpContext? TryBegin()
    {
        if (_stream.IsOver)
        {
            return null;
        }

        if (RequestHeaders.Read(_stream.Headers, this) is { } refusal)
        {
            _response.StatusCode = refusal;
            return null;
        }

        _response.HasNoBody = HttpMethods.IsHead(Method);
        bool waits = Headers.Expect.ToString().Equals("100-continue", StringComparison.OrdinalIgnoreCase); // RFC 9110 §10.1.1
        _request.Expect(Headers.ContentLength, waits ? _response.Continue : null);
        return new DefaultHttpContext(new ExchangeFeatures(this, _server.Connection.Features));
    }

    /// <summary>The feature of this type that each request has; null for other types.</summary>
    public object? Feature(Type key)
    {
        if (key == typeof(IHttpResponseFeature) || key == typeof(IHttpResponseBodyFeature))
        {
            return _response;
        }

        if (key == typeof(IHttpRequestFeature) || key == typeof(IHttpRequestLifetimeFeature)
            || key == typeof(IHttpRequestBodyDetectionFeature))
        {
            return this;
        }

        return key == typeof(IHttpConnectionFeature)
            && _server.Connection is { LocalEndPoint: IPEndPoint own, RemoteEndPoint: IPEndPoint peer }
            ? new HttpConnectionFeature
            {
                LocalIpAddress = own.Address,
                LocalPort = own.Port,
                RemoteIpAddress = peer.Address,
                RemotePort = peer.Port,
            }
            : null;
    }

    /// <summary>Sends the rest of the response, or resets the stream if the client leaves no room for it in time.</summary>
    public async ValueTask FinishAsync()
    {
        _response.End();
        if (_stream.IsSendClosed)
        {
            return;
        }

        try
        {
            await _connection.RoomAsync(_stream).WaitAsync(LastBytesMax, _server.Time);
        }
        catch (TimeoutException)
        {
            Abort();
        }
    }

    /// <summary>Ends the response after its handler has failed.</summary>
    public void Fail()
    {
        if (_stream.IsOver || !_response.TryFail())
        {
            Abort();
        }
    }

    /// <summary>Gives back the request's buffers, and its share of the connection's window.</summary>
    public void Release()
    {
        _request.Drop("the request has ended");
        _response.Release();
    }

    /// <summary>Resets the stream, so that the client cannot take a part of the response for the whole.</summary>
    public void Abort()
    {
        if (!_stream.IsOver)
        {
            _stream.Cancel();
            _connection.Abort(_stream);
        }
    }

    void IThreadPoolWorkItem.Execute() => _ = _server.ServeAsync(this);

    bool IHttp2Request.Data(ReadOnlySequence<byte> piece) => _request.TryAdd(piece);

    void IHttp2Request.End() => _request.End();

    void IHttp2Request.Abort() => _request.Drop("the client has reset the request");

    void IHttp2Request.ServerStops()
    {
        // The pipeline ends the long-running requests when the server stops. Before a GOAWAY for another reason, they go on.
    }
}
