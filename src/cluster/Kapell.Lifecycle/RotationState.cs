using System.Globalization;
using System.Text.Json.Nodes;

namespace Kapell.Lifecycle;

/// <summary>The state of a rotation of all cluster keys, in the note <see cref="Notes.Rotation"/>.</summary>
/// <param name="Steps">The step that each server is to perform, by server name.</param>
/// <param name="UsedSince">The time since which all servers use the new keys; null before.</param>
/// <param name="Told">The last step that was published to the worker nodes.</param>
/// <param name="DueRevision">The revision of <see cref="Notes.RotationDue"/> when the new keys were made; 0 without one.</param>
internal sealed record RotationState(
    string Id, IReadOnlyDictionary<string, KeyStep> Steps, DateTimeOffset? UsedSince, KeyStep Told, long DueRevision)
{
    /// <returns>Null if no rotation is under way.</returns>
    public static RotationState? Of(MemberAnswer store)
    {
        if (store.Note(Notes.Rotation) is not { } text || JsonNode.Parse(text) is not { } json)
        {
            return null;
        }

        return new RotationState($"{json["id"]}",
            (json["steps"]?.AsObject() ?? []).ToDictionary(static s => s.Key, static s => Enum.Parse<KeyStep>($"{s.Value}")),
            $"{json["usedSince"]}" is { Length: > 0 } since ? DateTimeOffset.Parse(since, CultureInfo.InvariantCulture) : null,
            Enum.Parse<KeyStep>($"{json["told"]}"), (long?)json["due"] ?? 0);
    }

    public string Mark(KeyStep step) => $"{Id} {step}";

    /// <summary>A note's text after this rotation's id; null if the note is missing or belongs to another rotation.</summary>
    public string? ValueOf(string? note) => note?.Split(' ') is [var id, var value] && id == Id ? value : null;

    /// <summary>True if a server or node has completed the given step of this rotation, or a later one.</summary>
    /// <param name="mark">The machine's report, as <c>ID STEP</c>; null or empty if it has not reported.</param>
    public bool HasTaken(string? mark, KeyStep step) => Enum.TryParse(ValueOf(mark), out KeyStep last) && last >= step;

    public override string ToString() => new JsonObject
    {
        ["id"] = Id,
        ["steps"] = new JsonObject(Steps.Select(static s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value.ToString()))),
        ["usedSince"] = UsedSince?.ToString("O", CultureInfo.InvariantCulture) ?? "",
        ["told"] = Told.ToString(),
        ["due"] = DueRevision,
    }.ToJsonString();
}
