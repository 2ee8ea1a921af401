using System.Text.Json.Serialization;

namespace Kapell.WebConsole.Live;

/// <summary>The answer to a press of a button: a sentence, or why it was refused and what to do.</summary>
internal sealed record OrderAnswer(string Text, string Refusal = "", string NextStep = "");

/// <summary>Sent in place of a live view that cannot be read now.</summary>
internal sealed record Trouble(string View, string Refusal, string NextStep);

/// <summary>What the page is about; sent first.</summary>
/// <param name="HasQuorum">There are members to show.</param>
/// <param name="HasCluster">There is an API server to ask.</param>
/// <param name="Stream">Number of this stream, which the page names in its questions.</param>
internal sealed record About(string Title, bool HasQuorum, bool HasCluster, long Stream);

/// <summary>What the open view of a page wants to know. The answers come as events of the page's stream, until it asks again.</summary>
/// <param name="Number">Grows with each request of the page.</param>
/// <param name="Questions">Paths with their queries, such as <c>/why?kind=pod</c>.</param>
internal sealed record FollowOrder(long Stream, long Number, IReadOnlyList<string> Questions);

/// <summary>Written without reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(OrderAnswer))]
[JsonSerializable(typeof(Trouble))]
[JsonSerializable(typeof(About))]
[JsonSerializable(typeof(FollowOrder))]
internal sealed partial class LiveJson : JsonSerializerContext;
