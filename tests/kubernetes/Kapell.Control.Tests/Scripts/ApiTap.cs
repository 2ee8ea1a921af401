using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// A handler between the components and the API server that records their writes and gives sequential names to objects with only a
/// generateName. Requests that the server itself refuses are not recorded, because stale caches cause them at random.
/// </summary>
internal sealed partial class ApiTap(ServerLink link, OneThread loop, Journal journal, Action<string> written) : HttpMessageHandler
{
    private readonly HttpMessageInvoker _server = new(link, disposeHandler: false);
    private readonly Dictionary<string, int> _numbers = []; // the last number used, by generateName

    /// <summary>Shortens <c>METHOD /path</c> to the form used in scripts, such as <c>PUT jobs/sum/status</c>.</summary>
    public static string Short(string request) => Prefix().Replace(request, " ${metrics}");

    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        if (SynchronizationContext.Current == loop)
        {
            return NoteAsync(request, cancellationToken);
        }

        TaskCompletionSource<Task<HttpResponseMessage>> begun = new();
        loop.Post(_ => begun.SetResult(NoteAsync(request, cancellationToken)), null);
        return begun.Task.Unwrap();
    }

    private async Task<HttpResponseMessage> NoteAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        string path = request.RequestUri!.AbsolutePath, line = Short($"{request.Method} {path}");
        JsonObject? body = request.Content is null ? null
            : JsonNode.Parse(await request.Content.ReadAsStringAsync(cancellation)) as JsonObject;
        string prefix = request.Method == HttpMethod.Post && !body.Object("metadata").Has("name")
            ? body.Object("metadata").Text("generateName")
            : "";
        if (prefix.Length > 0)
        {
            body!["metadata"]!["name"] = prefix + (_numbers[prefix] = _numbers.GetValueOrDefault(prefix) + 1);
            request.Content = new StringContent(body.ToJsonString(), Encoding.UTF8, "application/json");
        }

        int faults = link.Faults.Sum(static f => f.Met);
        Task<HttpResponseMessage> sent = _server.SendAsync(request, cancellation);
        bool isFaulted = link.Faults.Sum(static f => f.Met) > faults;
        if (prefix.Length > 0 && sent.IsCompleted && (sent.IsFaulted || !(await sent).IsSuccessStatusCode))
        {
            _numbers[prefix]--;
        }

        string who = string.Join(' ', request.Headers.GetValues("User-Agent")).Split('/')[^1];
        if (isFaulted)
        {
            journal.Call(who,
                line + (request.Method == HttpMethod.Get ? Uri.UnescapeDataString(request.RequestUri.Query) : "") + " (script)");
        }

        HttpResponseMessage answer = await sent;
        if (line.EndsWith("reviews", StringComparison.Ordinal) || line.EndsWith("/token", StringComparison.Ordinal))
        {
            journal.Document("POST/" + line[5..], body!);
        }
        else if (request.Method != HttpMethod.Get && answer.IsSuccessStatusCode && !path.Contains("/events", StringComparison.Ordinal))
        {
            written(path);
            if (!isFaulted)
            {
                journal.Call(who, request.Method == HttpMethod.Delete ? $"{line} {Options(body)}".TrimEnd() : line);
            }
        }

        return answer;
    }

    private static string Options(JsonObject? delete) => string.Join(' ', ((string[])
    [
        delete.Text("propagationPolicy"), delete.Has("gracePeriodSeconds") ? $"grace={delete.Long("gracePeriodSeconds")}" : "",
        .. (delete.Object("preconditions") ?? []).Select(static p => "if-" + p.Key),
    ]).Where(static o => o.Length > 0));

    /// <summary>
    /// Matches a path's group, version and default namespace. Metrics groups are kept, because they also have a resource <c>pods</c>.
    /// </summary>
    [GeneratedRegex(" /(api/v1|apis/((?<metrics>[^/]*metrics[^/]*/)|[^/]+/)[^/]+)/(namespaces/default/)?")]
    private static partial Regex Prefix();
}
