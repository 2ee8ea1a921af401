using System.Text.Json.Serialization;
using Kapell.Story.Answers;
using Kapell.Story.History;

namespace Kapell.Story.Serving;

/// <summary>The source-generated JSON serializer for history queries and responses, which have one object per line.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ObjectWrite))]
[JsonSerializable(typeof(Access))]
[JsonSerializable(typeof(ObjectCollection))]
[JsonSerializable(typeof(IReadOnlyList<Gap>))]
internal sealed partial class StoryJson : JsonSerializerContext;
