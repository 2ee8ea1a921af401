using System.Globalization;
using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Kapell.Story.Serving;

namespace Kapell.Story.Asking;

/// <summary>A query for writes in the history. Null or empty properties do not filter.</summary>
internal sealed record HistoryQuery
{
    public DateTimeOffset? Since { get; init; }

    public DateTimeOffset? Until { get; init; }

    public GroupResource? Resource { get; init; }

    public string Namespace { get; init; } = "";

    public string Name { get; init; } = "";

    /// <summary>The uids of objects to match, together with their events and dependents.</summary>
    public IReadOnlyList<string> Related { get; init; } = [];

    public int Limit { get; init; } = 500;

    /// <summary>True returns one net diff per object instead of every write.</summary>
    public bool IsNet { get; init; }

    /// <summary>True excludes writes by cluster components and service accounts.</summary>
    public bool OnlyPeople { get; init; }

    public bool WithoutEvents { get; init; }

    /// <summary>Restricts the query to one object. For a namespaced kind, an empty namespace means <c>default</c>.</summary>
    public HistoryQuery About(KnownKind kind, string name) => this with
    {
        Resource = kind.Resource.GroupResource, Name = name,
        Namespace = !kind.IsNamespaced ? "" : Namespace.Length > 0 ? Namespace : "default",
    };
}

/// <summary>The result of a history query, oldest write first.</summary>
/// <param name="Begin">The start of the recorded history; null if nothing is recorded.</param>
/// <param name="Gaps">The parts of the queried time range in which writes may be missing.</param>
internal sealed record HistoryAnswer(IReadOnlyList<ObjectWrite> Writes, DateTimeOffset? Begin, IReadOnlyList<Gap> Gaps);

/// <summary>Queries the history through the API server, with the kubeconfig user's permissions.</summary>
internal sealed class HistoryClient(KubeClient client)
{
    /// <exception cref="StatusException">The API server keeps no history, or is not Kapell's (404).</exception>
    public async Task<HistoryAnswer> AskAsync(HistoryQuery question, CancellationToken cancellation)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, new Uri("/kapell/history/writes?" + Query(question), UriKind.Relative));
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(client.Config.Timeout);
        using HttpResponseMessage answer = await SendAsync(request, deadline.Token, cancellation);
        await KubeClient.ThrowIfFailedAsync(answer, "GET", new GroupResource("", "history"), "", cancellation);
        List<ObjectWrite> writes = [];
        using StreamReader lines = new(await answer.Content.ReadAsStreamAsync(cancellation));
        while (await lines.ReadLineAsync(cancellation) is { } line)
        {
            writes.Add(JsonSerializer.Deserialize(line, StoryJson.Default.ObjectWrite)!); // a line is an object
        }

        DateTimeOffset? begin = answer.Headers.TryGetValues(StoryServer.BeginHeader, out IEnumerable<string>? text)
            ? DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(text.First(), CultureInfo.InvariantCulture)) : null;
        return new HistoryAnswer(writes, begin, answer.Headers.TryGetValues(StoryServer.GapsHeader, out IEnumerable<string>? gaps)
            ? JsonSerializer.Deserialize(gaps.First(), StoryJson.Default.IReadOnlyListGap) ?? [] : []);
    }

    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken untilLate,
        CancellationToken cancellation)
    {
        try
        {
            return await client.SendAsync(request, untilLate);
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            throw new TimeoutException($"the API server at {client.Config.Server} did not answer", e);
        }
    }

    private static string Query(HistoryQuery question)
    {
        List<string> parts = [$"limit={question.Limit}"];
        void Add(string name, string? value)
        {
            if (!string.IsNullOrEmpty(value))
            {
                parts.Add($"{name}={Uri.EscapeDataString(value)}");
            }
        }

        Add("since", question.Since?.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture));
        Add("until", question.Until?.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture));
        Add("group", question.Resource?.Group);
        Add("resource", question.Resource?.Resource);
        Add("namespace", question.Namespace);
        Add("name", question.Name);
        Add("related", string.Join(',', question.Related));
        Add("net", question.IsNet ? "true" : "");
        Add("people", question.OnlyPeople ? "true" : "");
        Add("events", question.WithoutEvents ? "false" : "");
        return string.Join('&', parts);
    }
}
