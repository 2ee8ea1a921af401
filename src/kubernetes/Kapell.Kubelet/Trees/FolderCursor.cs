using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// The position of a walk in a tree that changes meanwhile. Only the current folder is open, so neither descriptors nor PATH_MAX limit the
/// depth. The way up is checked by identity, so a moved folder cannot lead out of the tree.
/// </summary>
/// <param name="parent">The folder that holds the tree. The caller keeps it open.</param>
[SupportedOSPlatform("linux")]
internal sealed class FolderCursor(SafeFileHandle parent) : IDisposable
{
    // A folder with more names keeps a descriptor. The limit in bytes thereby also limits those, to 512.
    private const int BatchNames = 4096;
    private const int BytesMax = 64 << 20, LevelBytes = 400, NameBytes = 32;
    private readonly List<Level> _levels = [];
    private SafeFileHandle? _open;
    private long _bytes;
    private int _reached; // the number of levels that still exist; Current is the deepest of them

    public int Depth => _levels.Count;

    /// <summary>The current folder, unless <see cref="IsLost"/>.</summary>
    public SafeFileHandle Current => _open ?? parent;

    /// <summary>True if the current folder was moved or deleted, and cannot be found again.</summary>
    public bool IsLost => _reached < Depth;

    public FileMetadata Metadata => _levels[^1].Metadata;

    /// <summary>Enters a folder of the current one, and takes over its handle.</summary>
    public void Enter(SafeFileHandle folder, byte[] name, FileStatus status)
    {
        _levels.Add(new Level(name, status.Identity, status.Metadata, FolderListing.Of(folder).GetEnumerator()));
        _bytes += LevelBytes + name.Length;
        MoveTo(folder, Depth);
    }

    /// <summary>The next name of the current folder; null after the last.</summary>
    /// <exception cref="IOException">The folder cannot be read, or the walk would exceed its memory.</exception>
    public byte[]? Next()
    {
        if (IsLost)
        {
            return null;
        }

        Level level = _levels[^1];
        if (level.Batch.Count == 0)
        {
            _bytes -= level.BatchBytes;
            while (level.Batch.Count < BatchNames && level.Rest.MoveNext())
            {
                level.Batch.Enqueue(level.Rest.Current);
            }

            level.BatchBytes = level.Batch.Sum(static name => NameBytes + name.Length);
            _bytes += level.BatchBytes;
        }

        if (_bytes > BytesMax)
        {
            throw new IOException($"its folders are nested too deeply: {Depth} levels with their names need over {BytesMax >> 20} MiB");
        }

        return level.Batch.TryDequeue(out byte[]? next) ? next : null;
    }

    public void Leave()
    {
        Level left = _levels[^1];
        left.Rest.Dispose();
        _levels.RemoveAt(Depth - 1);
        _bytes -= LevelBytes + left.Name.Length + left.BatchBytes;
        if (_reached <= Depth || (Depth > 0 && TryMoveTo(FileCalls.Name(".."), Depth)))
        {
            return;
        }

        // The folder that was left has another parent now: descend from the top as far as the ancestors still exist.
        MoveTo(null, 0);
        foreach (Level ancestor in _levels)
        {
            if (!TryMoveTo(ancestor.Name, _reached + 1))
            {
                return;
            }
        }
    }

    /// <summary>The end of a name's path, for a message.</summary>
    public string Describe(byte[] name)
    {
        const int LevelsShown = 8, BytesShown = 60;
        IEnumerable<byte[]> names = _levels.TakeLast(LevelsShown).Select(static level => level.Name).Append(name);
        return (Depth > LevelsShown ? ".../" : "") + string.Join('/', names.Select(static n => ByteText.Show(n.AsSpan(..^1), BytesShown)));
    }

    public void Dispose()
    {
        _levels.ForEach(static level => level.Rest.Dispose());
        _open?.Dispose();
    }

    private bool TryMoveTo(byte[] name, int depth)
    {
        SafeFileHandle folder = FileCalls.OpenFolder(Current, name);
        if (folder.IsInvalid && Marshal.GetLastPInvokeError() is not (FileCalls.NotThere or FileCalls.NoFolder or FileCalls.TooManyLinks))
        {
            throw FileCalls.Error("returning to a folder");
        }

        if (folder.IsInvalid || FileCalls.StatusOf(folder).Identity != _levels[depth - 1].Identity)
        {
            folder.Dispose();
            return false;
        }

        MoveTo(folder, depth);
        return true;
    }

    private void MoveTo(SafeFileHandle? folder, int depth)
    {
        _open?.Dispose();
        (_open, _reached) = (folder, depth);
    }

    private sealed record Level(byte[] Name, FileIdentity Identity, FileMetadata Metadata, IEnumerator<byte[]> Rest)
    {
        public Queue<byte[]> Batch { get; } = [];

        public int BatchBytes { get; set; }
    }
}
