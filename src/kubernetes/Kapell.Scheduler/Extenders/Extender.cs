using System.Net.Http.Headers;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Extenders;

/// <summary>The HTTP client of one scheduler extender. Response fields are matched case-insensitively, as in Go.</summary>
/// <remarks>Kubernetes: pkg/scheduler/extender.go</remarks>
internal sealed class Extender(ExtenderSettings settings, HttpMessageHandler handler, TimeProvider time) : IDisposable
{
    private const long AnswerBytesMax = 256 << 20;
    private const long ScoreScale = IScorePlugin.ScoreMax / 10; // extenders score from 0 to 10
    private readonly HttpClient _http = new(handler) { Timeout = Timeout.InfiniteTimeSpan, MaxResponseContentBufferSize = AnswerBytesMax };

    public ExtenderSettings Settings => settings;

    public bool IsFor(PodInfo pod) =>
        settings.Resources.Count == 0 || pod.Object.Spec.Items("containers").Concat(pod.Object.Spec.Items("initContainers"))
        .Any(c => Asks(c.Get("resources", "requests")) || Asks(c.Get("resources", "limits")));

    /// <summary>Removes the nodes that the extender rejects from the candidates.</summary>
    public async Task FilterAsync(PodInfo pod, Candidates candidates, CancellationToken stopping)
    {
        JsonElement answer = await AskAsync(settings.FilterVerb, About(pod, candidates.Fitting), stopping);
        if (Get(answer, "Error") is { ValueKind: JsonValueKind.String } error && error.GetString() is { Length: > 0 } why)
        {
            throw new ExtenderException($"extender {settings.Server.Server}: {why}");
        }

        JsonElement names = Get(answer, "NodeNames"), nodes = Get(answer, "Nodes");
        HashSet<string> kept = names.ValueKind == JsonValueKind.Array ? [.. names.EnumerateArray().Select(static n => n.GetString() ?? "")]
            : [.. nodes.Items("items").Select(static n => n.Get("metadata").Text("name"))];
        if (kept.FirstOrDefault(k => candidates.Fitting.TrueForAll(n => n.Name != k)) is { } unknown)
        {
            throw new ExtenderException(
                $"extender {settings.Server.Server} claims a filtered node \"{unknown}\" which is not found in the input node list");
        }

        foreach (NodeInfo node in candidates.Fitting.Where(n => !kept.Contains(n.Name)))
        {
            string never = Get(answer, "FailedAndUnresolvableNodes").Text(node.Name), now = Get(answer, "FailedNodes").Text(node.Name);
            string reason = never.Length > 0 ? never : now.Length > 0 ? now : "node(s) were refused by an extender";
            candidates.Refuse(node.Name, new FilterResult([reason], never.Length > 0));
        }

        candidates.Fitting.RemoveAll(n => !kept.Contains(n.Name));
    }

    /// <summary>Adds the extender's weighted scores to each node's total.</summary>
    public async Task PrioritizeAsync(PodInfo pod, IReadOnlyList<NodeInfo> nodes, Dictionary<string, long> points,
        CancellationToken stopping)
    {
        JsonElement answer = await AskAsync(settings.PrioritizeVerb, About(pod, nodes), stopping);
        foreach (JsonElement item in answer.ValueKind == JsonValueKind.Array ? answer.EnumerateArray()
            : throw new ExtenderException($"extender {settings.Server.Server}: its scores are not a list"))
        {
            string host = Get(item, "Host").GetString() ?? "";
            points[host] = points.GetValueOrDefault(host)
                + (Math.Clamp(Get(item, "Score").GetInt64(), 0, 10) * settings.Weight * ScoreScale);
        }
    }

    public async Task BindAsync(PodInfo pod, string node, CancellationToken stopping)
    {
        JsonObject binding = new() { ["PodName"] = pod.Key.Name, ["PodNamespace"] = pod.Key.Namespace, ["PodUID"] = pod.Uid,
            ["Node"] = node };
        JsonElement answer = await AskAsync(settings.BindVerb, JsonBytes.Of(binding), stopping);
        if (Get(answer, "Error") is { ValueKind: JsonValueKind.String } error && error.GetString() is { Length: > 0 } why)
        {
            throw new ExtenderException($"extender {settings.Server.Server}: {why}");
        }
    }

    public void Dispose() => _http.Dispose();

    private bool Asks(JsonElement amounts) =>
        amounts.ValueKind == JsonValueKind.Object && amounts.EnumerateObject().Any(r => settings.Resources.Contains(r.Name));

    private ReadOnlyMemory<byte> About(PodInfo pod, IReadOnlyList<NodeInfo> nodes)
    {
        System.Buffers.ArrayBufferWriter<byte> buffer = new(4096);
        using (Utf8JsonWriter writer = new(buffer))
        {
            writer.WriteStartObject();
            writer.WritePropertyName("Pod");
            writer.WriteRawValue(pod.Object.Utf8, skipInputValidation: true);
            writer.WritePropertyName(settings.KnowsNodes ? "Nodes" : "NodeNames");
            writer.WriteNullValue();
            writer.WritePropertyName(settings.KnowsNodes ? "NodeNames" : "Nodes");
            if (!settings.KnowsNodes)
            {
                writer.WriteStartObject();
                writer.WritePropertyName("items");
            }

            writer.WriteStartArray();
            foreach (NodeInfo node in nodes)
            {
                if (settings.KnowsNodes)
                {
                    writer.WriteStringValue(node.Name);
                }
                else
                {
                    writer.WriteRawValue(node.Node!.Utf8, skipInputValidation: true);
                }
            }

            writer.WriteEndArray();
            if (!settings.KnowsNodes)
            {
                writer.WriteEndObject();
            }

            writer.WriteEndObject();
        }

        return buffer.WrittenMemory;
    }

    private async Task<JsonElement> AskAsync(string verb, ReadOnlyMemory<byte> body, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(Waits.ForTimer(settings.Server.Timeout), time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(stopping, deadline.Token);
        string url = $"{settings.Server.Server.AbsoluteUri.TrimEnd('/')}/{verb}";
        try
        {
            using ReadOnlyMemoryContent content = new(body);
            content.Headers.ContentType = new MediaTypeHeaderValue("application/json");
            using HttpResponseMessage answer = await _http.PostAsync(new Uri(url), content, both.Token);
            byte[] bytes = await answer.Content.ReadAsByteArrayAsync(both.Token);
            return answer.IsSuccessStatusCode ? Parse(bytes)
                : throw new ExtenderException($"failed {verb} with extender at URL {url}, code {(int)answer.StatusCode}");
        }
        catch (Exception e) when (!stopping.IsCancellationRequested
            && e is HttpRequestException or JsonException or InvalidOperationException or FormatException or OperationCanceledException)
        {
            throw new ExtenderException(
                $"extender {url}: "
                    + (deadline.IsCancellationRequested ? $"no answer within {settings.Server.Timeout.TotalSeconds:0.#} s" : e.Message));
        }
    }

    private static JsonElement Parse(ReadOnlySpan<byte> bytes)
    {
        Utf8JsonReader reader = new(bytes);
        return JsonElement.ParseValue(ref reader);
    }

    private static JsonElement Get(JsonElement from, string name) => from.ValueKind != JsonValueKind.Object ? default
        : from.EnumerateObject().Where(p => p.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Select(static p => p.Value)
            .FirstOrDefault();
}
