using Kapell.Transport;

namespace Kapell.ApiServer.Storage;

/// <summary>A watcher's position in a <see cref="ResourceCache"/>. Only that cache uses the properties, under its lock.</summary>
/// <param name="topic">A <see cref="Selection.Topic"/>. Changes of other objects do not wake the reader.</param>
internal sealed class CacheReader(long cursor, string topic)
{
    /// <summary>The topic of authorizers and admission, which every change wakes first and without delay. No name has a slash.</summary>
    public const string OwnTopic = "/";

    public long Cursor { get; set; } = cursor;

    public string Topic => topic;

    /// <summary>Set while the reader waits.</summary>
    public Completion<bool>? Signal { get; set; }

    /// <summary>True if the next wait is to end at once.</summary>
    public bool IsInterrupted { get; set; }
}
