using System.Text.Json.Serialization;
using Kapell.Lab.Facts;

namespace Kapell.Lab.Keeper;

/// <summary>A command for the keeper of a lab; one line of JSON on its socket.</summary>
internal sealed record LabRequest
{
    public required string Verb { get; init; }

    public IReadOnlyList<string> Names { get; init; } = [];

    public bool OneWay { get; init; }

    /// <summary>The duration for <c>delay</c>, or the offset for <c>clock</c>.</summary>
    public TimeSpan Time { get; init; }
}

/// <summary>The keeper's reply, or a progress message while a lab starts; one line of JSON.</summary>
internal sealed record LabReply
{
    public string Text { get; init; } = "";

    /// <summary>Why the command was refused; null when it was carried out.</summary>
    public string? Error { get; init; }

    /// <summary>The suggested next step, if there is an error.</summary>
    public string NextStep { get; init; } = "";

    /// <summary>False for a progress message, which more replies follow.</summary>
    public bool IsLast { get; init; } = true;

    public LabFacts? Facts { get; init; }

    public LabShell? Shell { get; init; }
}

/// <summary>The source-generated JSON serializer for the keeper's protocol.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(LabPlan))]
[JsonSerializable(typeof(LabRequest))]
[JsonSerializable(typeof(LabReply))]
internal sealed partial class LabJson : JsonSerializerContext;
