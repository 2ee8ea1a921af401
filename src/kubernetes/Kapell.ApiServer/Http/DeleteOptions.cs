using System.Text.Json.Nodes;

namespace Kapell.ApiServer.Http;

/// <summary>The options of a delete request (metav1.DeleteOptions).</summary>
internal sealed record DeleteOptions
{
    public long? GracePeriodSeconds { get; init; }

    public bool? OrphanDependents { get; init; }

    /// <summary>Orphan, Background, Foreground, or null.</summary>
    public string? PropagationPolicy { get; init; }

    public Preconditions? Preconditions { get; init; }

    /// <summary>Returns the options that are set.</summary>
    public JsonObject ToJson() => Present(
        ("gracePeriodSeconds", GracePeriodSeconds), ("orphanDependents", OrphanDependents), ("propagationPolicy", PropagationPolicy),
        ("preconditions", Preconditions is { } given and not { Uid: null, ResourceVersion: null }
            ? Present(("uid", given.Uid), ("resourceVersion", given.ResourceVersion)) : null));

    private static JsonObject Present(params (string Name, JsonNode? Value)[] fields) =>
        new(fields.Where(static f => f.Value is not null).Select(static f => KeyValuePair.Create(f.Name, f.Value)));
}
