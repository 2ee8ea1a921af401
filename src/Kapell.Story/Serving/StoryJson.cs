using System.Text.Json.Serialization;
using Kapell.Story.Answers;

namespace Kapell.Story.Serving;

/// <summary>The source-generated JSON serializer for history responses, which have one object per line.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ObjectWrite))]
internal sealed partial class StoryJson : JsonSerializerContext;
