namespace Kapell.Story.History;

/// <summary>What a record says of its object.</summary>
internal enum RecordKind : byte
{
    /// <summary>The object was there when the history, or one of its files, began.</summary>
    Present,
    Added,
    Modified,
    Deleted,
}

/// <summary>The request that wrote an object, as the API server knew it.</summary>
/// <param name="User">Empty when nobody knows.</param>
/// <param name="Agent">The first word of the program's User-Agent.</param>
/// <param name="Reason">The authorizer's reason for letting the request pass.</param>
/// <param name="Milliseconds">From the request's arrival until it was stored.</param>
internal readonly record struct Writer(string User, string Agent, string Reason, int Milliseconds)
{
    public static readonly Writer Unknown = new("", "", "", 0);

    /// <summary>True for a user who is no part of the cluster and no service account.</summary>
    public bool IsPerson => User.Length > 0 && !User.StartsWith("system:", StringComparison.Ordinal)
        && Agent.Length > 0 && !Agent.StartsWith("kapell", StringComparison.Ordinal);
}

/// <summary>One state of one object.</summary>
internal sealed record StoryRecord
{
    public required RecordKind Kind { get; init; }

    /// <summary>The store's revision that made this state.</summary>
    public required long Revision { get; init; }

    /// <summary>When the history heard of it.</summary>
    public required DateTimeOffset At { get; init; }

    public required ObjectPlace Place { get; init; }

    public string Uid { get; init; } = "";

    /// <summary>Uids of the object's owners, or of the object that an event is about.</summary>
    public IReadOnlyList<string> Related { get; init; } = [];

    /// <summary>The object's metadata.generation, which a change of status leaves as it is; 0 for kinds without.</summary>
    public long Generation { get; init; }

    /// <summary>False for a look at the store's members: its revision is that of some object's write, and may repeat.</summary>
    public bool OwnsRevision => Place.Group != ObjectPlace.HistoryGroup;

    public Writer Writer { get; init; } = Writer.Unknown;

    /// <summary>The object as JSON, without its resourceVersion and what <see cref="Watching.CleanObject"/> leaves out.</summary>
    public required ReadOnlyMemory<byte> Document { get; init; }
}

/// <summary>Where an object lies: the group's and resource's names, namespace and name.</summary>
/// <param name="Group">Empty for the core group.</param>
/// <param name="Resource">The plural, as in URLs.</param>
/// <param name="Namespace">Empty for cluster-wide resources.</param>
internal readonly record struct ObjectPlace(string Group, string Resource, string Namespace, string Name)
{
    /// <summary>The group of objects that exist in the history alone.</summary>
    public const string HistoryGroup = "history.kapell.io";

    /// <summary>The same in every process, unlike <see cref="GetHashCode"/> (FNV-1a).</summary>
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
