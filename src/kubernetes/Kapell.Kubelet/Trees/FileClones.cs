using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// Keeps the data of large files without copying them, on a file system with reflinks such as XFS or btrfs. The clones lie one after the
/// other in a file without a name. <see cref="Take"/> and <see cref="PutBack"/> must see the same entries.
/// </summary>
/// <param name="folder">A folder on the files' file system.</param>
[SupportedOSPlatform("linux")]
internal sealed class FileClones(string folder) : IDisposable
{
    private const int CloneMin = 64 << 10, ClonesMax = 100_000;
    private const int Alignment = 64 << 10; // the largest block of a file system

    /// <summary>XFS clones an extent in 50 µs, in which this many bytes are read from the page cache.</summary>
    private const int BytesWorthAnExtent = 256 << 10, FewExtents = 256;

    private readonly Queue<Clone> _clones = [];
    private FileDraft? _file;
    private long _end;
    private bool _hasFailed;

    private SafeFileHandle Handle => ((FileStream)(_file ??= new FileDraft(Path.Combine(folder, ".clones"))).Stream).SafeFileHandle;

    /// <summary>True if cloning a file is slower than reading it. A database gets so by writing while it has a clone.</summary>
    public static bool IsFragmented(SafeFileHandle file) =>
        TreeCalls.CountExtents(file) > Math.Max(FewExtents, FileCalls.StatusOf(file).Length / BytesWorthAnExtent);

    /// <summary>Passes on a walk's entries, without the data of the files that it has cloned.</summary>
    /// <param name="isLeft">True for a file that is not to be cloned.</param>
    public IEnumerable<TreeEntry> Take(IEnumerable<TreeEntry> entries, Predicate<SafeFileHandle> isLeft)
    {
        long number = 0;
        foreach (TreeEntry entry in entries)
        {
            number++;
            bool isCloned = entry is FileEntry { Source: { } source } && TryClone(source, number, isLeft);
            yield return isCloned ? entry.WithContent(static _ => []) : entry;
        }
    }

    /// <summary>Gives the cloned files their data again.</summary>
    public IEnumerable<TreeEntry> PutBack(IEnumerable<TreeEntry> entries)
    {
        long number = 0;
        foreach (TreeEntry entry in entries)
        {
            number++;
            bool isCloned = _clones.TryPeek(out Clone next) && next.Number == number;
            yield return isCloned ? entry.WithContent(none => none.Concat(Read(next))) : entry;
            if (isCloned)
            {
                _clones.Dequeue();
            }
        }
    }

    public void Dispose() => _file?.Dispose();

    /// <summary>After one refusal, all files are copied: the file system has no reflinks, or the volume is on another one.</summary>
    private bool TryClone(SafeFileHandle source, long number, Predicate<SafeFileHandle> isLeft)
    {
        if (_hasFailed || _clones.Count == ClonesMax || FileCalls.StatusOf(source).Length < CloneMin || isLeft(source))
        {
            return false;
        }

        _hasFailed = TreeCalls.Clone(source, Handle, _end) != 0;
        if (!_hasFailed)
        {
            long length = FileCalls.StatusOf(Handle).Length - _end;
            _clones.Enqueue(new Clone(number, _end, length));
            _end += (length + Alignment - 1) / Alignment * Alignment;
        }

        return !_hasFailed;
    }

    private IEnumerable<Extent> Read(Clone clone)
    {
        byte[] buffer = new byte[Extent.BytesMax];
        long end = clone.Start + clone.Length;
        for (long offset = clone.Start; offset < end;)
        {
            long data = TreeCalls.Seek(Handle, offset, TreeCalls.SeekData);
            if (data >= end || (data < 0 && Marshal.GetLastPInvokeError() == TreeCalls.NoMoreData))
            {
                yield return new Extent(clone.Length, default);
                yield break;
            }

            offset = Math.Max(offset, data);
            int count = (int)TreeCalls.Read(Handle, buffer, (nint)Math.Min(end - offset, buffer.Length), offset);
            if (count <= 0)
            {
                throw FileCalls.Error("reading the clone of a file");
            }

            yield return new Extent(offset - clone.Start, buffer.AsMemory(0, count));
            offset += count;
        }
    }

    /// <param name="Number">The file's place among the entries, from 1.</param>
    private readonly record struct Clone(long Number, long Start, long Length);
}
