using System.Text.Json.Serialization;

namespace Kapell.WebConsole.Live;

/// <summary>The response to a button's command: a result text, or the reason for a refusal and a next step.</summary>
internal sealed record OrderAnswer(string Text, string Refusal = "", string NextStep = "");

/// <summary>The error event that replaces a live view's state while it cannot be read.</summary>
internal sealed record Trouble(string View, string Refusal, string NextStep);

/// <summary>The first event of a stream: the page's title and available data sources.</summary>
/// <param name="HasQuorum">True if there is a store whose members can be shown.</param>
/// <param name="HasCluster">True if there is an API server to query.</param>
/// <param name="Stream">The stream's id, which the page sends with its queries.</param>
internal sealed record About(string Title, bool HasQuorum, bool HasCluster, long Stream);

/// <summary>
/// The body of <c>POST /follow</c>: the open view's queries. Results arrive on the page's event stream until the next request.
/// </summary>
/// <param name="Number">A sequence number that increases with each request of the page.</param>
/// <param name="Questions">Paths with their queries, such as <c>/why?kind=pod</c>.</param>
internal sealed record FollowOrder(long Stream, long Number, IReadOnlyList<string> Questions);

/// <summary>The source-generated JSON serializer for the page's control messages.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(OrderAnswer))]
[JsonSerializable(typeof(Trouble))]
[JsonSerializable(typeof(About))]
[JsonSerializable(typeof(FollowOrder))]
internal sealed partial class LiveJson : JsonSerializerContext;
