using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>
/// The state of a rotation of all cluster keys, stored in etcd. Any later command, on any server, resumes an incomplete rotation.
/// </summary>
/// <param name="Steps">The step that each server is to perform, by server name.</param>
/// <param name="UsedSince">The time since which all servers use the new keys; null before.</param>
/// <param name="Told">The last step that was published to the worker nodes.</param>
internal sealed record RotationState(string Id, IReadOnlyDictionary<string, KeyStep> Steps, DateTimeOffset? UsedSince, KeyStep Told)
{
    /// <summary>The etcd key prefix of the rotation's notes. The state itself is stored under the bare prefix.</summary>
    public const string Prefix = "kapell.io/keys";

    /// <summary>The note that names a removed server that knew the keys. It stays until a rotation completes.</summary>
    public const string Due = "/due";

    /// <summary>The revision of the note <see cref="Due"/> when the new keys were made; 0 without one.</summary>
    public long DueRevision { get; init; }

    /// <summary>True when a server was removed after the new keys were made: it may know them, so another exchange is needed.</summary>
    public bool IsOutdatedBy(StoreNote? due) => due is not null && due.Revision != DueRevision;

    /// <summary>The note with the last step that a server has completed, as <c>ID STEP</c>.</summary>
    public static string DoneBy(string server) => $"/done/{server}";

    /// <summary>The note with the public key of a server that requests the new keys, as <c>ID KEY</c>.</summary>
    public static string AskedBy(string server) => $"/asked/{server}";

    /// <summary>The note with the new keys, encrypted to one server, as <c>ID BOX</c>.</summary>
    public static string BoxFor(string server) => $"/box/{server}";

    public string Mark(KeyStep step) => $"{Id} {step}";

    /// <summary>True if a server or node has completed the given step of this rotation, or a later one.</summary>
    /// <param name="mark">The machine's report, as <c>ID STEP</c>; null or empty if it has not reported.</param>
    public bool HasTaken(string? mark, KeyStep step) => mark?.Split(' ') is [var id, var taken] && id == Id
        && Enum.TryParse(taken, out KeyStep last) && last >= step;

    public override string ToString() => new JsonObject
    {
        ["id"] = Id, ["steps"] = new JsonObject(Steps.Select(static s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value.ToString()))),
        ["usedSince"] = UsedSince?.ToString("O", CultureInfo.InvariantCulture) ?? "", ["told"] = Told.ToString(), ["due"] = DueRevision,
    }.ToJsonString();

    /// <exception cref="JsonException">The text is not valid JSON.</exception>
    public static RotationState Parse(string json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        JsonElement root = document.RootElement;
        return new RotationState(root.Text("id"),
            root.TextMap("steps").ToDictionary(static s => s.Key, static s => Enum.Parse<KeyStep>(s.Value), StringComparer.Ordinal),
            root.Text("usedSince") is { Length: > 0 } since ? DateTimeOffset.Parse(since, CultureInfo.InvariantCulture) : null,
            Enum.Parse<KeyStep>(root.Text("told"))) { DueRevision = root.Long("due") };
    }
}
