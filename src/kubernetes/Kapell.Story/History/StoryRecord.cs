using System.Text.Json.Serialization;

namespace Kapell.Story.History;

/// <summary>The type of change that a history record describes.</summary>
internal enum RecordKind : byte
{
    /// <summary>The object already existed: the record is part of a file's initial snapshot.</summary>
    Present,
    Added,
    Modified,
    Deleted,
}

/// <summary>The API request that wrote an object.</summary>
/// <param name="User">The authenticated user; empty if unknown.</param>
/// <param name="Agent">The first word of the program's User-Agent.</param>
/// <param name="Reason">The authorizer's reason for letting the request pass.</param>
/// <param name="Milliseconds">The time from the request's arrival until the write was stored.</param>
internal readonly record struct Writer(string User, string Agent, string Reason, int Milliseconds)
{
    public static readonly Writer Unknown = new("", "", "", 0);

    /// <summary>True for a human user, as opposed to a cluster component or a service account.</summary>
    public bool IsPerson => User.Length > 0 && !User.StartsWith("system:", StringComparison.Ordinal)
        && Agent.Length > 0 && !Agent.StartsWith("kapell", StringComparison.Ordinal);
}

/// <summary>A history record: one state of one object.</summary>
internal sealed record StoryRecord
{
    public required RecordKind Kind { get; init; }

    /// <summary>The store's revision that made this state.</summary>
    public required long Revision { get; init; }

    /// <summary>The time at which the recorder saw this state.</summary>
    public required DateTimeOffset At { get; init; }

    public required ObjectPlace Place { get; init; }

    public string Uid { get; init; } = "";

    /// <summary>Uids of the object's owners, or of the object that an event is about.</summary>
    public IReadOnlyList<string> Related { get; init; } = [];

    /// <summary>The object's metadata.generation, which status updates do not change; 0 for kinds that have no generation.</summary>
    public long Generation { get; init; }

    /// <summary>False for records of the store's membership, whose revision is that of another object's write and may repeat.</summary>
    public bool OwnsRevision => Place.Group != ObjectPlace.HistoryGroup;

    public Writer Writer { get; init; } = Writer.Unknown;

    /// <summary>
    /// True if an earlier record of the same object holds a newer state. Earlier releases listed a snapshot while the watches went on, so
    /// either could be ahead. Otherwise the order of the records counts, because a restore sets an object's revision back.
    /// </summary>
    public bool IsOlderThan(StoryRecord earlier) => OwnsRevision && Revision < earlier.Revision
        && (Kind == RecordKind.Present || (earlier.Kind == RecordKind.Present && At - earlier.At < TimeSpan.FromSeconds(10)));

    /// <summary>The object as JSON, without its resourceVersion and what <see cref="Watching.CleanObject"/> leaves out.</summary>
    /// <seealso cref="HiddenObject"/>
    public required ReadOnlyMemory<byte> Document { get; init; }
}

/// <summary>The objects of one resource in one namespace, which is the unit of authorization.</summary>
internal readonly record struct ObjectCollection(string Group, string Resource, string Namespace)
{
    [JsonIgnore]
    public uint Hash => ObjectPlace.HashOf(Group, Resource, Namespace);
}

/// <summary>Identifies an object by API group, resource, namespace and name.</summary>
/// <param name="Group">Empty for the core group.</param>
/// <param name="Resource">The plural, as in URLs.</param>
/// <param name="Namespace">Empty for cluster-wide resources.</param>
internal readonly record struct ObjectPlace(string Group, string Resource, string Namespace, string Name)
{
    /// <summary>The API group of pseudo-objects that exist only in the history.</summary>
    public const string HistoryGroup = "history.kapell.io";

    public ObjectCollection Collection => new(Group, Resource, Namespace);

    public bool IsSecret => Group.Length == 0 && Resource == "secrets";

    /// <summary>An FNV-1a hash that is stable across processes, unlike <see cref="GetHashCode"/>.</summary>
    public uint Hash => HashOf(Group, Resource, Namespace, Name);

    public static uint HashOf(params ReadOnlySpan<string> words)
    {
        uint hash = 2166136261;
        foreach (string word in words)
        {
            foreach (char c in word)
            {
                hash = (hash ^ c) * 16777619;
            }

            hash = (hash ^ '/') * 16777619;
        }

        return hash;
    }
}
