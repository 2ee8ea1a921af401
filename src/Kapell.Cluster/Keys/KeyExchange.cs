using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>
/// An exchange of all keys of a cluster, as its servers read it in the store. It goes on until it is complete, whoever calls for it.
/// </summary>
/// <param name="Steps">By server: the step that it is to take.</param>
/// <param name="UsedSince">When all servers used the new keys; null before.</param>
/// <param name="Told">The last step that worker nodes were told to take.</param>
internal sealed record KeyExchange(string Id, IReadOnlyDictionary<string, KeyStep> Steps, DateTimeOffset? UsedSince, KeyStep Told)
{
    /// <summary>Of the notes in the store; the exchange itself has no further name.</summary>
    public const string Prefix = "kapell.io/keys";

    /// <summary>The name of a server that was removed and knew the keys. It stays until an exchange is complete.</summary>
    public const string Due = "/due";

    /// <summary>The revision of the note <see cref="Due"/> when the new keys were made; 0 without one.</summary>
    public long DueRevision { get; init; }

    /// <summary>True when a server was removed after the new keys were made: it may know them, so another exchange is needed.</summary>
    public bool IsOutdatedBy(StoreNote? due) => due is not null && due.Revision != DueRevision;

    /// <summary>The step that a server has taken, as <c>ID STEP</c>.</summary>
    public static string DoneBy(string server) => $"/done/{server}";

    /// <summary>The public key of a server that lacks the new keys, as <c>ID KEY</c>.</summary>
    public static string AskedBy(string server) => $"/asked/{server}";

    /// <summary>The new keys, encrypted to one server, as <c>ID BOX</c>.</summary>
    public static string BoxFor(string server) => $"/box/{server}";

    public string Mark(KeyStep step) => $"{Id} {step}";

    /// <summary>True if a server or node has taken a step of this exchange, or a later one.</summary>
    /// <param name="mark">What it says; null or empty when it has said nothing.</param>
    public bool HasTaken(string? mark, KeyStep step) => mark?.Split(' ') is [var id, var taken] && id == Id
        && Enum.TryParse(taken, out KeyStep last) && last >= step;

    public override string ToString() => new JsonObject
    {
        ["id"] = Id, ["steps"] = new JsonObject(Steps.Select(static s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value.ToString()))),
        ["usedSince"] = UsedSince?.ToString("O", CultureInfo.InvariantCulture) ?? "", ["told"] = Told.ToString(), ["due"] = DueRevision,
    }.ToJsonString();

    /// <exception cref="JsonException">The text is something else.</exception>
    public static KeyExchange Parse(string json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        JsonElement root = document.RootElement;
        return new KeyExchange(root.Text("id"),
            root.TextMap("steps").ToDictionary(static s => s.Key, static s => Enum.Parse<KeyStep>(s.Value), StringComparer.Ordinal),
            root.Text("usedSince") is { Length: > 0 } since ? DateTimeOffset.Parse(since, CultureInfo.InvariantCulture) : null,
            Enum.Parse<KeyStep>(root.Text("told"))) { DueRevision = root.Long("due") };
    }
}
