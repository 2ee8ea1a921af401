using System.Net;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Control.Tests.Bench;

/// <summary>Passes client requests to an in-process API server, and injects the test's faults.</summary>
/// <param name="handle">The server's request handler.</param>
/// <param name="loop">The thread on which requests run.</param>
internal sealed class ServerLink(Func<HttpContext, Task> handle, OneThread loop) : HttpMessageHandler
{
    private readonly HashSet<string> _held = new(StringComparer.Ordinal);
    private readonly List<(string Resource, AnswerStream Stream)> _watches = [];

    /// <summary>All requests except watches, in order, as <c>METHOD /path</c>.</summary>
    public List<string> Requests { get; } = [];

    public List<Fault> Faults { get; } = [];

    /// <summary>Holds back the watch events of a resource until it is released, so that informer caches become stale.</summary>
    public void Hold(string resource) => _held.Add(resource);

    public void Release(string resource)
    {
        _held.Remove(resource);
        foreach ((_, AnswerStream stream) in _watches.Where(w => w.Resource == resource))
        {
            stream.Wake();
        }
    }

    /// <summary>Breaks all watch connections of a resource and drops their undelivered events.</summary>
    public void BreakWatches(string resource)
    {
        foreach ((_, AnswerStream stream) in _watches.Where(w => w.Resource == resource).ToArray())
        {
            stream.End(new IOException("the connection was cut"));
        }
    }

    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        TaskCompletionSource<HttpResponseMessage> answer = new();
        loop.Inside(() => _ = ServeAsync(request, answer, cancellationToken));
        return answer.Task;
    }

    private async Task ServeAsync(HttpRequestMessage request, TaskCompletionSource<HttpResponseMessage> answer,
        CancellationToken cancellation)
    {
        string path = request.RequestUri!.AbsolutePath;
        bool isWatch = request.RequestUri.Query.Contains("watch=true", StringComparison.Ordinal)
            || request.RequestUri.Query.Contains("watch=1", StringComparison.Ordinal);
        string line = isWatch ? "WATCH " + path : $"{request.Method} {path}";
        if (!isWatch)
        {
            Requests.Add(line);
        }

        try
        {
            Fault? fault = Faults.Find(f => f.Takes(line));
            fault?.Before?.Invoke();
            if (fault is { Before: null, IsDone: false })
            {
                Complete(answer, fault);
                return;
            }

            HttpContext context = await NewRequestAsync(request, cancellation);
            string resource = path.Split('/')[^1];
            AnswerStream body = new(() => isWatch && _held.Contains(resource), context.Abort);
            Feature feature = new(body, () =>
            {
                if (isWatch)
                {
                    Complete(answer, context, body);
                }
            });
            context.Features.Set<IHttpResponseBodyFeature>(feature);
            if (isWatch)
            {
                _watches.Add((resource, body));
            }

            await handle(context);
            await context.Response.BodyWriter.FlushAsync(CancellationToken.None);
            body.End();
            _watches.RemoveAll(w => w.Stream == body);
            if (fault is { IsDone: true })
            {
                Complete(answer, fault);
                return;
            }

            Complete(answer, context, body);
        }
        catch (Exception e)
        {
            answer.TrySetException(e);
        }
    }

    private static void Complete(TaskCompletionSource<HttpResponseMessage> answer, Fault fault)
    {
        if (fault.Document is { } document)
        {
            answer.TrySetResult(new HttpResponseMessage(
                HttpStatusCode.OK) { Content = new StringContent(document(), Encoding.UTF8, "application/json") });
            return;
        }

        if (fault.Answer.Code == 0)
        {
            answer.TrySetException(new HttpRequestException("the connection was cut"));
            return;
        }

        string status = $$"""{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"by the test","reason":"{{fault.Answer.Reason}}","code":{{fault.Answer.Code}}}""";
        HttpResponseMessage response = new(
            (HttpStatusCode)fault.Answer.Code) { Content = new StringContent(status, Encoding.UTF8, "application/json") };
        answer.TrySetResult(response);
    }

    private static void Complete(TaskCompletionSource<HttpResponseMessage> answer, HttpContext context, AnswerStream body)
    {
        if (answer.Task.IsCompleted)
        {
            return;
        }

        HttpResponseMessage response = new((HttpStatusCode)context.Response.StatusCode) { Content = new StreamContent(body) };
        foreach ((string name, Microsoft.Extensions.Primitives.StringValues values) in context.Response.Headers)
        {
            if (!response.Headers.TryAddWithoutValidation(name, values.ToArray()))
            {
                response.Content.Headers.TryAddWithoutValidation(name, values.ToArray());
            }
        }

        answer.TrySetResult(response);
    }

    private static async Task<HttpContext> NewRequestAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        DefaultHttpContext context = new();
        context.Request.Method = request.Method.Method;
        context.Request.Path = Uri.UnescapeDataString(request.RequestUri!.AbsolutePath);
        context.Request.QueryString = new QueryString(request.RequestUri.Query);
        foreach ((string name, IEnumerable<string> values) in request.Headers)
        {
            context.Request.Headers[name] = values.ToArray();
        }

        if (request.Content is { } content)
        {
            byte[] bytes = await content.ReadAsByteArrayAsync(cancellation);
            context.Request.Body = new MemoryStream(bytes);
            context.Request.ContentLength = bytes.Length;
            context.Request.ContentType = content.Headers.ContentType?.ToString();
        }

        CancellationTokenSource aborted = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        context.Features.Set<IHttpRequestLifetimeFeature>(new Lifetime(aborted));
        return context;
    }

    private sealed class Lifetime(CancellationTokenSource aborted) : IHttpRequestLifetimeFeature
    {
        public CancellationToken RequestAborted { get; set; } = aborted.Token;

        public void Abort() => aborted.Cancel();
    }

    /// <summary>
    /// Reports the response headers before the first byte of the body, because a watch may send no event for a long time.
    /// </summary>
    private sealed class Feature(Stream body, Action started) : StreamResponseBodyFeature(body)
    {
        public override async Task StartAsync(CancellationToken cancellationToken = default)
        {
            await base.StartAsync(cancellationToken);
            started();
        }
    }
}
