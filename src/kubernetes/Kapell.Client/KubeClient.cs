using System.Net;
using System.Net.Http.Headers;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Client;

/// <summary>
/// A client of one Kubernetes API server over JSON. Safe for concurrent use; connections are shared by all requests and watches.
/// </summary>
/// <remarks>
/// An error response throws a <see cref="StatusException"/> with the server's Status, a connection failure an
/// <see cref="HttpRequestException"/>, and a timeout a <see cref="TimeoutException"/>. Responses with Retry-After get up to ten attempts:
/// 429 for every method, 5xx only for GET, PUT and DELETE. All other retries are up to the caller.
/// </remarks>
public sealed class KubeClient : IDisposable
{
    private const int AttemptsMax = 10;
    private const int ErrorBodyBytesMax = 4 * 1024 * 1024;
    private static readonly TimeSpan RetryAfterMax = TimeSpan.FromSeconds(60);
    private static readonly MediaTypeWithQualityHeaderValue Json = new("application/json");
    private readonly HttpClient _http;
    private readonly Credentials _credentials;
    private readonly RequestLimiter? _limiter;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly string _prefix;
    private readonly bool _ownsHandler;
    private readonly HttpMessageHandler _handler;
    private volatile bool _disposed;

    /// <summary>
    /// Creates a client with connections of its own. <paramref name="time"/> runs timeouts and retries: pass <c>TimeProvider.System</c>
    /// outside of tests.
    /// </summary>
    public KubeClient(RestConfig config, TimeProvider time, ILoggerFactory? logs = null)
        : this(config, Transport.Open(config, time), time, logs)
    {
        _ownsHandler = true;
    }

    /// <summary>Creates a client that sends through the caller's handler, and does not dispose it.</summary>
    public KubeClient(RestConfig config, HttpMessageHandler handler, TimeProvider time, ILoggerFactory? logs = null)
    {
        ArgumentNullException.ThrowIfNull(config);
        ArgumentNullException.ThrowIfNull(time);
        Config = config;
        _time = time;
        _log = (logs ?? NullLoggerFactory.Instance).CreateLogger("Kapell.Client");
        _credentials = new Credentials(config, time);
        _limiter = config.Qps > 0 ? new RequestLimiter(config.Qps, config.Burst, time) : null;
        _prefix = config.Server.AbsolutePath.TrimEnd('/');
        _handler = handler;
        _http = new HttpClient(handler, disposeHandler: false) { BaseAddress = new Uri(config.Server.GetLeftPart(UriPartial.Authority)),
            Timeout = Timeout.InfiniteTimeSpan };
    }

    /// <summary>The server and credentials that this client uses.</summary>
    public RestConfig Config { get; }

    /// <summary>Creates a connection pool to share among clients that differ only in user agent. Dispose it after the clients.</summary>
#pragma warning disable RS0030 // The clock is only for the expiry of an exec plugin's credentials, which is real time.
    public static HttpMessageHandler OpenTransport(RestConfig config) => Transport.Open(config, TimeProvider.System);
#pragma warning restore RS0030

    /// <summary>Reads one object. A missing one is a <see cref="StatusException"/> with <c>IsNotFound</c>.</summary>
    public Task<KubeObject> GetAsync(GroupVersionResource resource, ObjectKey key, CancellationToken cancellation) =>
        GetAsync(resource, key, RequestOptions.None, cancellation);

    /// <summary>Reads one object, or the subresource that the options name.</summary>
    public Task<KubeObject> GetAsync(GroupVersionResource resource, ObjectKey key, RequestOptions options,
        CancellationToken cancellation) =>
        ObjectAsync(HttpMethod.Get, resource, key, KubeUrls.Object(resource, key, options), default, null, cancellation);

    /// <summary>Lists one page: as many objects as <see cref="ListOptions.Limit"/> allows, with the token for the next page.</summary>
    public Task<KubeList> ListPageAsync(GroupVersionResource resource, string ns, ListOptions options, CancellationToken cancellation) =>
        ListPageAsync(resource, ns, options, static item => item, cancellation);

    /// <summary>
    /// Lists one page, and passes each object to <paramref name="keep"/> as it arrives. The page holds the results that are not null, so a
    /// caller that keeps little needs little memory, however large the objects are.
    /// </summary>
    public async Task<KubeList> ListPageAsync(
        GroupVersionResource resource, string ns, ListOptions options, Func<KubeObject, KubeObject?> keep, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(keep);
        string accept = options.MetadataOnly ? KubeUrls.AcceptMetadataList : "application/json";
        return await ReadAsync(HttpMethod.Get, KubeUrls.List(resource, ns, options), default, null, accept, resource.GroupResource, "",
            new ListParser(keep).ReadAsync, cancellation).OffContext();
    }

    /// <summary>
    /// Lists all selected objects, page by page if the options set a limit. A continue token that expires on the way is a 410.
    /// </summary>
    public Task<KubeList> ListAsync(GroupVersionResource resource, string ns, ListOptions options, CancellationToken cancellation) =>
        ListAsync(resource, ns, options, static item => item, cancellation);

    internal async Task<KubeList> ListAsync(
        GroupVersionResource resource, string ns, ListOptions options, Func<KubeObject, KubeObject?> keep, CancellationToken cancellation)
    {
        KubeList page = await ListPageAsync(resource, ns, options, keep, cancellation).OffContext();
        if (page.Continue.Length == 0)
        {
            return page;
        }

        List<KubeObject> all = [.. page.Items];
        while (page.Continue.Length > 0)
        {
            // The continue token holds the resourceVersion, and the server refuses a request that names both.
            page = await ListPageAsync(resource, ns,
                options with { Continue = page.Continue, ResourceVersion = "", ResourceVersionMatch = "" }, keep, cancellation)
                .OffContext();
            all.AddRange(page.Items);
        }

        return page with { Items = all };
    }

    /// <summary>Lists all objects of a namespace, or with an empty one those of the whole cluster.</summary>
    public Task<KubeList> ListAsync(GroupVersionResource resource, string ns, CancellationToken cancellation) =>
        ListAsync(resource, ns, ListOptions.None, cancellation);

    /// <summary>Creates an object in a namespace (empty for a cluster-scoped one), and returns it as stored.</summary>
    public Task<KubeObject> CreateAsync(GroupVersionResource resource, string ns, KubeBody body, CancellationToken cancellation) =>
        CreateAsync(resource, new ObjectKey(ns, ""), body, RequestOptions.None, cancellation);

    /// <summary>
    /// Creates in a collection (empty name) or posts to a subresource of the named object (<c>binding</c>, <c>eviction</c>, <c>token</c>).
    /// </summary>
    public Task<KubeObject> CreateAsync(GroupVersionResource resource, ObjectKey key, KubeBody body, RequestOptions options,
        CancellationToken cancellation) =>
        ObjectAsync(HttpMethod.Post, resource, key, KubeUrls.Object(resource, key, options), body, "application/json", cancellation);

    /// <summary>Replaces an object. With a <c>resourceVersion</c> in the body, a concurrent change is a conflict.</summary>
    public Task<KubeObject> UpdateAsync(GroupVersionResource resource, ObjectKey key, KubeBody body, CancellationToken cancellation) =>
        UpdateAsync(resource, key, body, RequestOptions.None, cancellation);

    /// <summary>Replaces an object, or the subresource that the options name.</summary>
    public Task<KubeObject> UpdateAsync(GroupVersionResource resource, ObjectKey key, KubeBody body, RequestOptions options,
        CancellationToken cancellation) =>
        ObjectAsync(HttpMethod.Put, resource, key, KubeUrls.Object(resource, key, options), body, "application/json", cancellation);

    /// <summary>Replaces an object's status. The body is the whole object; its other fields are ignored.</summary>
    public Task<KubeObject> UpdateStatusAsync(GroupVersionResource resource, ObjectKey key, KubeBody body,
        CancellationToken cancellation) =>
        UpdateAsync(resource, key, body, RequestOptions.For("status"), cancellation);

    /// <summary>Changes an object with a patch, and returns it as stored.</summary>
    public Task<KubeObject> PatchAsync(GroupVersionResource resource, ObjectKey key, PatchKind kind, KubeBody body,
        CancellationToken cancellation) =>
        PatchAsync(resource, key, kind, body, RequestOptions.None, cancellation);

    /// <summary>Changes an object or a subresource with a patch. Server-side apply needs a field manager in the options.</summary>
    public Task<KubeObject> PatchAsync(
        GroupVersionResource resource, ObjectKey key, PatchKind kind, KubeBody body, RequestOptions options,
        CancellationToken cancellation) =>
        ObjectAsync(HttpMethod.Patch, resource, key, KubeUrls.Object(resource, key, options), body, KubeUrls.PatchType(kind), cancellation);

    /// <summary>Deletes one object. Returns the object if it still exists (grace period, finalizers), otherwise usually a Status.</summary>
    public Task<KubeObject> DeleteAsync(GroupVersionResource resource, ObjectKey key, DeleteOptions options,
        CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (string.IsNullOrEmpty(key.Name))
        {
            throw new StatusException(Status.BadRequest($"a delete of {resource.Resource} needs a name, or DeleteCollectionAsync"));
        }

        return ObjectAsync(HttpMethod.Delete, resource, key, KubeUrls.Object(resource, key, RequestOptions.None), options.ToJson(),
            "application/json", cancellation);
    }

    /// <summary>Deletes all objects of a namespace that match the selection.</summary>
    public Task DeleteCollectionAsync(
        GroupVersionResource resource, string ns, DeleteOptions options, ListOptions selection, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(selection);
        return ReadAsync(HttpMethod.Delete, KubeUrls.List(resource, ns, selection), options.ToJson(), "application/json",
            selection.MetadataOnly ? KubeUrls.AcceptMetadataList : "application/json", resource, "", cancellation);
    }

    /// <summary>Reads a JSON object from any path, such as <c>/apis</c> or <c>/version</c>.</summary>
    public async Task<KubeObject> GetPathAsync(string pathAndQuery, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(pathAndQuery);
        return new(
            await ReadAsync(HttpMethod.Get, pathAndQuery, default, null, "application/json", new GroupResource("", ""), "", cancellation)
                .OffContext());
    }

    /// <summary>
    /// Watches from <see cref="ListOptions.ResourceVersion"/>. The sequence ends when the server ends the stream (which it does every
    /// few minutes: watch again from the last version seen), and throws <see cref="StatusException"/> on an ERROR event, 410 among them.
    /// One event may be at most 16 MiB.
    /// </summary>
    public async IAsyncEnumerable<WatchEvent> WatchAsync(
        GroupVersionResource resource, string ns, ListOptions options,
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellation)
    {
        using HttpRequestMessage request = Request(HttpMethod.Get, KubeUrls.Watch(resource, ns, options));
        request.Headers.TryAddWithoutValidation("Accept", options.MetadataOnly ? KubeUrls.AcceptMetadata : "application/json");
        using HttpResponseMessage response = await WithDeadlineAsync(t => SendOnceAsync(request, t), cancellation).OffContext();
        await ThrowIfFailedAsync(response, "WATCH", resource.GroupResource, "", cancellation).OffContext();
        using Stream stream = await response.Content.ReadAsStreamAsync(cancellation).OffContext();
        using WatchLines lines = new(stream);
        while (await lines.NextAsync(cancellation).OffContext() is { } line)
        {
            yield return ResponseReading.Event(line);
        }
    }

    /// <summary>
    /// Sends a raw request (path relative to the server) with the client's credentials, and returns once the response headers have arrived.
    /// Does not retry, time out or check the status code.
    /// </summary>
    public Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(request);
        request.Version = HttpVersion.Version20;
        request.VersionPolicy = HttpVersionPolicy.RequestVersionOrLower;
        return SendOnceAsync(request, cancellation);
    }

    /// <summary>Throws a <see cref="StatusException"/> if the response is an error. Does not dispose the response.</summary>
    public static async Task ThrowIfFailedAsync(
        HttpResponseMessage response, string verb, GroupResource resource, string name, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(response);
        if (response.IsSuccessStatusCode)
        {
            return;
        }

        byte[] body = await WatchLines.ReadAtMostAsync(await response.Content.ReadAsStreamAsync(cancellation)
            .OffContext(), ErrorBodyBytesMax,
            cancellation).OffContext();
        throw new StatusException(ResponseReading.StatusOf(body, (int)response.StatusCode, verb, resource, name));
    }

    /// <summary>Ends running requests, and closes the connections unless the handler is the caller's.</summary>
    public void Dispose()
    {
        _disposed = true;
        _http.Dispose();
        if (_ownsHandler)
        {
            _handler.Dispose();
        }
    }

    private async Task<KubeObject> ObjectAsync(
        HttpMethod method, GroupVersionResource resource, ObjectKey key, string url, KubeBody body, string? contentType,
        CancellationToken cancellation) =>
        new(await ReadAsync(method, url, body, contentType, "application/json", resource, key.Name, cancellation).OffContext());

    private Task<byte[]> ReadAsync(
        HttpMethod method, string url, KubeBody body, string? contentType, string accept, GroupVersionResource resource, string name,
        CancellationToken cancellation) => ReadAsync(method, url, body, contentType, accept, resource.GroupResource, name, cancellation);

    private Task<byte[]> ReadAsync(
        HttpMethod method, string url, KubeBody body, string? contentType, string accept, GroupResource resource, string name,
        CancellationToken cancellation) =>
        ReadAsync(method, url, body, contentType, accept, resource, name, static (c, token) => c.ReadAsByteArrayAsync(token), cancellation);

    private async Task<T> ReadAsync<T>(
        HttpMethod method, string url, KubeBody body, string? contentType, string accept, GroupResource resource, string name,
        Func<HttpContent, CancellationToken, Task<T>> read, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            TimeSpan wait;
            try
            {
                return await WithDeadlineAsync(async token =>
                {
                    using HttpRequestMessage request = Request(method, url);
                    request.Headers.TryAddWithoutValidation("Accept", accept);
                    if (contentType is not null)
                    {
                        request.Content = new ReadOnlyMemoryContent(
                            body.Utf8) { Headers = { ContentType = new MediaTypeHeaderValue(contentType) } };
                    }

                    using HttpResponseMessage response = await SendOnceAsync(request, token).OffContext();
                    TimeSpan? retryAfter = RetryAfter(response);
                    if (retryAfter is { } pause && attempt < AttemptsMax
                        && (IsIdempotent(method) || response.StatusCode == HttpStatusCode.TooManyRequests))
                    {
                        throw new RetryException(pause);
                    }

                    await ThrowIfFailedAsync(response, method.Method, resource, name, token).OffContext();
                    return await read(response.Content, token).OffContext();
                }, cancellation).OffContext();
            }
            catch (RetryException retry)
            {
                wait = retry.Pause;
            }

            Log.Retrying(_log, method.Method, url, attempt, wait.TotalSeconds);
            await _time.DelayAsync(wait, cancellation).OffContext();
        }
    }

    // A request answered with 429 was not executed, so any method may be retried. After a 5xx the outcome is unknown.
    private static bool IsIdempotent(HttpMethod method) =>
        method == HttpMethod.Get || method == HttpMethod.Put || method == HttpMethod.Delete;

    // Only 429 and 5xx responses with a Retry-After header are retried.
    // Kubernetes: client-go/rest/with_retry.go checkWait
    private static TimeSpan? RetryAfter(HttpResponseMessage response)
    {
        if ((response.StatusCode == HttpStatusCode.TooManyRequests || (int)response.StatusCode >= 500)
            && response.Headers.RetryAfter?.Delta is { } delta)
        {
            return delta < RetryAfterMax ? delta : RetryAfterMax;
        }

        return null;
    }

    private HttpRequestMessage Request(HttpMethod method, string url) =>
        new(method, _prefix + url) { Version = HttpVersion.Version20, VersionPolicy = HttpVersionPolicy.RequestVersionOrLower };

    private async Task<HttpResponseMessage> SendOnceAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        if (_limiter is not null)
        {
            await _limiter.WaitAsync(cancellation).OffContext();
        }

        request.Headers.TryAddWithoutValidation("User-Agent", Config.UserAgent);
        request.Headers.Authorization ??= _credentials.Header();
        Config.Impersonate?.ApplyTo(request);
        if (request.Headers.Accept.Count == 0 && !request.Headers.Contains("Accept"))
        {
            request.Headers.Accept.Add(Json);
        }

        long began = _time.GetTimestamp();
        HttpResponseMessage? response = null;
        try
        {
            return response = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation).OffContext();
        }
        catch (HttpRequestException) when (_disposed)
        {
            throw new ObjectDisposedException(nameof(KubeClient));
        }
        catch (System.Net.Sockets.SocketException e)
        {
            // SocketsHttpHandler does not wrap ENOTCONN, which occurs if the server resets a connection right after accepting it.
            throw new HttpRequestException(HttpRequestError.ConnectionError, e.Message, e);
        }
        catch (HttpRequestException e) when (e is { InnerException: { } cause, HttpRequestError: not HttpRequestError.ConnectionError })
        {
            // .NET's message for a failed TLS handshake or a broken connection names neither the server nor the cause.
            throw new HttpRequestException(e.HttpRequestError,
                $"{request.Method} to the API server at {Config.Server} failed: {cause.GetBaseException().Message}", cause, e.StatusCode);
        }
        finally
        {
            ClientMeters.Request(request, (int?)response?.StatusCode, _time.GetElapsedTime(began));
        }
    }

    private async Task<T> WithDeadlineAsync<T>(Func<CancellationToken, Task<T>> send, CancellationToken cancellation)
    {
        using CancellationTokenSource deadline = new(Waits.ForTimer(Config.Timeout), _time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, deadline.Token);
        try
        {
            return await send(both.Token).OffContext();
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested && !cancellation.IsCancellationRequested)
        {
            throw new TimeoutException($"the API server at {Config.Server} did not answer within {Config.Timeout.TotalSeconds:0} s");
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);

            // The handler's ConnectTimeout also throws OperationCanceledException.
            throw new TimeoutException($"the API server at {Config.Server} accepts no connection", e);
        }
    }

    private sealed class RetryException(TimeSpan pause) : Exception
    {
        public TimeSpan Pause { get; } = pause;
    }
}
