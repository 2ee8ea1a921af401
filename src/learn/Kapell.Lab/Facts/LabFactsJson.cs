using System.Text.Json.Serialization;

namespace Kapell.Lab.Facts;

/// <summary>The JSON serializer for <see cref="LabFacts"/>, used by <c>lab status --output json</c>.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, WriteIndented = true)]
[JsonSerializable(typeof(LabFacts))]
public sealed partial class LabFactsJson : JsonSerializerContext;
