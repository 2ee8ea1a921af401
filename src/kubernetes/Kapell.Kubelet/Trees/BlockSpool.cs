using System.Buffers.Binary;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// Keeps the data of files that <see cref="FileClones"/> does not. Large files are staged while their pods run, so the pause only compares
/// them, and writes the blocks that have changed since. Without that, the pause would wait for the disk to take all of them.
/// </summary>
/// <param name="room">See <see cref="Spool.Room"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class BlockSpool(string folder, long room) : IDisposable
{
    /// <summary>16 GiB of blocks, whose places take 14 MiB of memory.</summary>
    private const int StagedMax = 1 << 18;
    private readonly Spool _blocks = new(folder) { Room = room };
    private readonly Dictionary<(FileIdentity File, long Offset), long> _staged = [];
    private readonly HashSet<FileIdentity> _stagedFiles = [];
    private readonly byte[] _block = new byte[Extent.BytesMax], _reference = new byte[sizeof(long) + sizeof(int)];

    /// <summary>The bytes that <see cref="Take"/> has written.</summary>
    public long Written { get; private set; }

    public bool HasRoomToStage(long bytes) =>
        _staged.Count + (bytes / Extent.BytesMax) < StagedMax && _blocks.Length + bytes <= room / 2;

    public bool HasStaged(FileIdentity file) => _stagedFiles.Contains(file);

    /// <summary>Keeps a block for a later <see cref="Take"/>.</summary>
    /// <returns>False if the spool has no room for further staged blocks.</returns>
    public bool TryStage(FileIdentity file, Extent extent)
    {
        // The staged files may be deleted before the pause, so half of the room stays for others.
        if (_staged.Count == StagedMax || _blocks.Length > room / 2)
        {
            return false;
        }

        try
        {
            if (extent.Data.Length == Extent.BytesMax)
            {
                _staged[(file, extent.Offset)] = _blocks.Append(extent.Data.Span);
            }

            _stagedFiles.Add(file);
            return true;
        }
        catch (IOException)
        {
            Clear(); // The pause then finds the same lack of room, and reports it.
            return false;
        }
    }

    /// <summary>Passes on a walk's entries, with a reference in place of each block.</summary>
    public IEnumerable<TreeEntry> Take(IEnumerable<TreeEntry> entries) => entries.Select(entry =>
    {
        if (entry is not FileEntry { Source: { } source })
        {
            return entry;
        }

        FileIdentity file = FileCalls.StatusOf(source).Identity;
        return entry.WithContent(content => content.Select(extent => Keep(file, extent)));
    });

    /// <summary>Replaces the references by their blocks again.</summary>
    public IEnumerable<TreeEntry> PutBack(IEnumerable<TreeEntry> entries) =>
        entries.Select(entry => entry.WithContent(content => content.Select(Resolve)));

    public void Clear()
    {
        _staged.Clear();
        _stagedFiles.Clear();
        _blocks.SetLength(0);
    }

    public void Dispose() => _blocks.Dispose();

    private Extent Keep(FileIdentity file, Extent extent)
    {
        ReadOnlySpan<byte> data = extent.Data.Span;
        if (data.IsEmpty)
        {
            return extent;
        }

        bool isStaged = _staged.Remove((file, extent.Offset), out long place);
        if (isStaged)
        {
            _blocks.ReadAt(place, _block.AsSpan(0, data.Length));
        }

        if (!isStaged || !_block.AsSpan(0, data.Length).SequenceEqual(data))
        {
            _blocks.Position = place = isStaged ? place : _blocks.Length;
            _blocks.Write(data);
            Written += data.Length;
        }

        BinaryPrimitives.WriteInt64LittleEndian(_reference, place);
        BinaryPrimitives.WriteInt32LittleEndian(_reference.AsSpan(sizeof(long)), data.Length);
        return extent with { Data = _reference };
    }

    private Extent Resolve(Extent reference)
    {
        if (reference.Data.IsEmpty)
        {
            return reference;
        }

        Memory<byte> data = _block.AsMemory(0, BinaryPrimitives.ReadInt32LittleEndian(reference.Data.Span[sizeof(long)..]));
        _blocks.ReadAt(BinaryPrimitives.ReadInt64LittleEndian(reference.Data.Span), data.Span);
        return reference with { Data = data };
    }
}
