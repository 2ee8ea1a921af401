namespace Kapell.Storage;

/// <summary>The calls of <see cref="IDisk"/> and <see cref="IDiskFile"/> that <see cref="MemoryDisk"/> can fail.</summary>
internal enum DiskCall
{
    CreateDirectory,
    List,
    Open,
    Rename,
    Delete,
    SyncDirectory,
    FreeBytes,
    Read,
    Write,
    SetLength,
    WriteBack,
    Flush,
    FlushContent,
}
