using System.Text.Json.Serialization;

namespace Kapell.WebConsole.Quorum;

/// <summary>A button's command to inject or heal a fault in a lab.</summary>
internal sealed record QuorumOrder(string Verb, IReadOnlyList<string> Members);

/// <summary>The source-generated JSON serializer for the Quorum view.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(QuorumView))]
[JsonSerializable(typeof(QuorumOrder))]
[JsonSerializable(typeof(Replay))]
internal sealed partial class QuorumJson : JsonSerializerContext;
