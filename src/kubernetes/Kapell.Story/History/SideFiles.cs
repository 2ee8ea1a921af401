using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Kapell.Storage;

namespace Kapell.Story.History;

/// <summary>The file <c>coverage.json</c>: the gaps, and the recorder's last sign of life, at which the gap after a crash begins.</summary>
/// <param name="KnownUntil">All earlier records were written, if the history file still has <paramref name="Bytes"/> bytes.</param>
/// <param name="File">The start time of the history file that was being written.</param>
internal sealed record Coverage(DateTimeOffset KnownUntil, DateTimeOffset File, long Bytes, IReadOnlyList<Gap> Gaps)
{
    public const string Name = "coverage.json";
}

/// <summary>The file <c>collections.json</c>: an index by which queries are authorized without a search.</summary>
/// <param name="Before">The start time of the first history file that is not indexed.</param>
internal sealed record CollectionIndex(DateTimeOffset Before, IReadOnlyList<CollectionUse> Collections)
{
    public const string Name = "collections.json";
}

/// <summary>A collection with the time of its newest record.</summary>
internal readonly record struct CollectionUse(ObjectCollection Collection, DateTimeOffset Last);

/// <summary>Reads and writes the JSON files beside the history files. The history rebuilds a missing one from its records.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(Coverage))]
[JsonSerializable(typeof(CollectionIndex))]
internal sealed partial class SideFiles : JsonSerializerContext
{
    /// <returns>Null if the file is missing or damaged.</returns>
    public static T? Read<T>(string path, JsonTypeInfo<T> type)
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(File.ReadAllBytes(path), type);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException or JsonException)
        {
            return null;
        }
    }

    public static void Write<T>(string path, T value, JsonTypeInfo<T> type) =>
        DurableFile.Write(path, JsonSerializer.SerializeToUtf8Bytes(value, type));
}
