namespace Kapell.Storage.Bolt;

/// <summary>A file that should be a bbolt database (a saved snapshot) has another format or is damaged.</summary>
public sealed class CorruptDatabaseException(string file, long offset, string reason)
    : IOException($"{file} is no database that can be read: {reason}")
{
    /// <summary>The path of the file.</summary>
    public string File { get; } = file;

    /// <summary>The byte offset of the damaged page; zero if no page is known.</summary>
    public long Offset { get; } = offset;

    /// <summary>The description of the damage, without the path.</summary>
    public string Reason { get; } = reason;
}
