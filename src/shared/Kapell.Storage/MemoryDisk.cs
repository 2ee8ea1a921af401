using Kapell.Base;

namespace Kapell.Storage;

/// <summary>The effect of a crash on writes that were never flushed.</summary>
public enum CrashMode
{
    /// <summary>All unflushed writes are lost.</summary>
    LoseUnsynced,

    /// <summary>All unflushed writes survive.</summary>
    KeepUnsynced,

    /// <summary>Each sector of each unflushed write, and each directory's unflushed changes, survive or are lost at random.</summary>
    Torn,

    /// <summary>As <see cref="Torn"/>, and some surviving sectors have one flipped bit.</summary>
    Garbled,
}

/// <summary>
/// An in-memory disk for tests and simulation: it loses unflushed data on <see cref="Crash"/>, injects failures and counts flushes.
/// Deterministic for the same calls and seed. Not thread-safe.
/// </summary>
public sealed class MemoryDisk(Prng prng) : IDisk
{
    private const int SectorBytes = 512;
    private readonly SortedDictionary<string, Node> _names = new(StringComparer.Ordinal);
    private SortedDictionary<string, Node> _durableNames = new(StringComparer.Ordinal);
    private int _era;

    /// <summary>The capacity of the disk: the limit on the total size of all files, in bytes.</summary>
    public long CapacityBytes { get; set; } = long.MaxValue;

    /// <summary>While true, flushes throw <see cref="DiskFailedException"/>.</summary>
    public bool FailFlushes { get; set; }

    /// <summary>While true, writes throw <see cref="DiskFailedException"/>.</summary>
    public bool FailWrites { get; set; }

    /// <summary>
    /// Decides whether a call on a path fails. As on Linux, a failed flush or write-back marks the file's dirty pages clean: they stay
    /// readable until a crash, and no later flush writes them.
    /// </summary>
    internal Func<DiskCall, string, bool>? Fails { get; set; }

    /// <summary>The number of successful file flushes so far.</summary>
    public int Flushes { get; private set; }

    /// <summary>The paths of all files, in ordinal order.</summary>
    public IEnumerable<string> Paths => _names.Keys;

    /// <inheritdoc/>
    public void CreateDirectory(string path)
    {
        // Directories exist only as prefixes of file paths.
        Inject(DiskCall.CreateDirectory, path);
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> List(string directory)
    {
        Inject(DiskCall.List, directory);
        return [.. _names.Keys.Where(p => DirectoryOf(p) == directory).Select(p => Path.GetFileName(p))];
    }

    /// <inheritdoc/>
    public IDiskFile Open(string path, DiskOpen mode)
    {
        Inject(DiskCall.Open, path);
        if (mode == DiskOpen.Create)
        {
            _names[path] = new Node();
        }

        return _names.TryGetValue(path, out Node? node)
            ? new MemoryFile(this, node, path, _era)
            : throw new FileNotFoundException($"Could not find file '{path}'.", path);
    }

    /// <inheritdoc/>
    public void Rename(string from, string to)
    {
        Inject(DiskCall.Rename, from);
        Node node = _names[from];
        _names.Remove(from);
        _names[to] = node;
    }

    /// <inheritdoc/>
    public void Delete(string path)
    {
        Inject(DiskCall.Delete, path);
        _names.Remove(path);
    }

    /// <inheritdoc/>
    public void SyncDirectory(string path)
    {
        FailIf(FailFlushes, path, "flush");
        Inject(DiskCall.SyncDirectory, path);
        MakeNamesDurable(path);
    }

    /// <inheritdoc/>
    public void Allocate(string path, long bytes)
    {
        using IDiskFile file = Open(path, DiskOpen.Create);
        file.SetLength(bytes);
    }

    /// <inheritdoc/>
    public long FreeBytes(string directory)
    {
        Inject(DiskCall.FreeBytes, directory);
        return CapacityBytes - UsedBytes();
    }

    /// <summary>Simulates a power loss: open files become invalid, and the mode decides which unflushed writes survive.</summary>
    public void Crash(CrashMode mode)
    {
        _era++;
        foreach (string directory in _names.Keys.Concat(_durableNames.Keys).Select(DirectoryOf).Distinct().ToList())
        {
            if (mode == CrashMode.KeepUnsynced || (mode is CrashMode.Torn or CrashMode.Garbled && prng.Chance(0.5)))
            {
                MakeNamesDurable(directory);
            }
        }

        _names.Clear();
        foreach ((string path, Node node) in _durableNames)
        {
            _names[path] = node;
            node.Settle(mode, prng);
        }

        _durableNames = new SortedDictionary<string, Node>(_names, StringComparer.Ordinal);
    }

    /// <summary>A copy of the file's current content, including unflushed writes.</summary>
    public byte[] Content(string path) => _names[path].Current.ToArray();

    /// <summary>Creates or replaces a file durably, bypassing failure injection, for example to simulate corruption.</summary>
    public void Overwrite(string path, byte[] content)
    {
        Node node = new();
        node.Write(0, content);
        node.MakeDurable();
        _names[path] = node;
        _durableNames[path] = node;
    }

    private static string DirectoryOf(string path) => Path.GetDirectoryName(path) ?? "";

    private static void FailIf(bool failing, string path, string operation)
    {
        if (failing)
        {
            throw new DiskFailedException(path, operation, null);
        }
    }

    private void Inject(DiskCall call, string path, Node? written = null)
    {
        if (Fails?.Invoke(call, path) == true)
        {
            written?.LoseDirtyPages(prng);
            throw new DiskFailedException(path, call.ToString(), null);
        }
    }

    private long UsedBytes() => _names.Values.Sum(n => (long)n.Current.Length);

    private void MakeNamesDurable(string directory)
    {
        foreach (string gone in _durableNames.Keys.Where(p => DirectoryOf(p) == directory && !_names.ContainsKey(p)).ToList())
        {
            _durableNames.Remove(gone);
        }

        foreach ((string path, Node node) in _names.Where(n => DirectoryOf(n.Key) == directory))
        {
            _durableNames[path] = node;
        }
    }

    /// <summary>One file: its current content, its content at the last flush, and the ranges written since.</summary>
    private sealed class Node
    {
        private readonly List<(int Offset, int Length)> _unsynced = [];
        private byte[] _durable = [];

        public byte[] Current { get; private set; } = [];

        public void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            if (Current.Length < offset + bytes.Length)
            {
                SetLength(offset + bytes.Length);
            }

            bytes.CopyTo(Current.AsSpan(checked((int)offset)));
            _unsynced.Add(((int)offset, bytes.Length));
        }

        public void SetLength(long length)
        {
            if (length < Current.Length)
            {
                _unsynced.Add(((int)length, Current.Length - (int)length)); // zeros, if the file grows again
            }

            byte[] resized = new byte[length];
            Current.AsSpan(0, (int)Math.Min(length, Current.Length)).CopyTo(resized);
            Current = resized;
        }

        public void MakeDurable()
        {
            Array.Resize(ref _durable, Current.Length);
            foreach ((int offset, int length) in _unsynced)
            {
                int end = Math.Min(offset + length, Current.Length);
                if (end > offset)
                {
                    Current.AsSpan(offset, end - offset).CopyTo(_durable.AsSpan(offset));
                }
            }

            _unsynced.Clear();
        }

        /// <summary>Makes one range durable, which must lie within the already durable length.</summary>
        public void MakeDurable(int offset, int length)
        {
            Check.That(offset + length <= _durable.Length && _durable.Length == Current.Length);
            Current.AsSpan(offset, length).CopyTo(_durable.AsSpan(offset));
            List<(int Offset, int Length)> left = [];
            foreach ((int start, int count) in _unsynced)
            {
                int end = start + count;
                if (start < offset)
                {
                    left.Add((start, Math.Min(end, offset) - start));
                }

                if (end > offset + length)
                {
                    int from = Math.Max(start, offset + length);
                    left.Add((from, end - from));
                }
            }

            _unsynced.Clear();
            _unsynced.AddRange(left);
        }

        public void LoseDirtyPages(Prng prng)
        {
            if (prng.Chance(0.5))
            {
                Array.Resize(ref _durable, Current.Length);
                KeepSomeSectors(_durable, prng, garbledChance: 0);
            }

            _unsynced.Clear();
        }

        public void Settle(CrashMode mode, Prng prng)
        {
            if (mode == CrashMode.KeepUnsynced)
            {
                MakeDurable();
            }

            byte[] settled = _durable.ToArray();
            if (mode is CrashMode.Torn or CrashMode.Garbled && _unsynced.Count > 0)
            {
                // The file's length is separate metadata: it may have grown although the data was lost.
                Array.Resize(ref settled, Math.Max(settled.Length, Current.Length));
                KeepSomeSectors(settled, prng, garbledChance: mode == CrashMode.Garbled ? 0.1 : 0);
            }

            Current = settled;
            _durable = settled.ToArray();
            _unsynced.Clear();
        }

        private void KeepSomeSectors(byte[] settled, Prng prng, double garbledChance)
        {
            foreach ((int offset, int length) in _unsynced)
            {
                int end = Math.Min(offset + length, Current.Length);
                for (int start = offset; start < end;)
                {
                    int next = Math.Min(end, (start / SectorBytes * SectorBytes) + SectorBytes);
                    if (prng.Chance(0.5))
                    {
                        Current.AsSpan(start, next - start).CopyTo(settled.AsSpan(start));
                        if (garbledChance > 0 && prng.Chance(garbledChance))
                        {
                            settled[prng.NextInt(start, next)] ^= (byte)(1 << prng.NextInt(0, 8));
                        }
                    }

                    start = next;
                }
            }
        }
    }

    private sealed class MemoryFile(MemoryDisk disk, Node node, string path, int era) : IDiskFile
    {
        public long Length => node.Current.Length;

        public int Read(long offset, Span<byte> buffer)
        {
            disk.Inject(DiskCall.Read, path);
            int count = (int)Math.Clamp(node.Current.Length - offset, 0, buffer.Length);
            node.Current.AsSpan((int)Math.Min(offset, node.Current.Length), count).CopyTo(buffer);
            return count;
        }

        public void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            Check.That(era == disk._era);
            FailIf(disk.FailWrites, path, "write");
            disk.Inject(DiskCall.Write, path);
            NeedRoom(offset + bytes.Length, "write");
            node.Write(offset, bytes);
        }

        public void SetLength(long length)
        {
            Check.That(era == disk._era);

            // A real disk allocates space at the write. Failing here is equivalent, because a file is only extended just before a write.
            NeedRoom(length, "resize");
            disk.Inject(DiskCall.SetLength, path);
            node.SetLength(length);
        }

        /// <summary>Can only fail, because write-back guarantees no durability.</summary>
        public void WriteBack(long offset, long length)
        {
            Check.That(era == disk._era);
            disk.Inject(DiskCall.WriteBack, path, node);
        }

        public void Flush()
        {
            Check.That(era == disk._era);
            FailIf(disk.FailFlushes, path, "flush");
            disk.Inject(DiskCall.Flush, path, node);
            disk.Flushes++;
            node.MakeDurable();
        }

        public void FlushContent(long offset, long length)
        {
            Check.That(era == disk._era);
            FailIf(disk.FailFlushes, path, "flush");
            disk.Inject(DiskCall.FlushContent, path, node);
            disk.Flushes++;
            node.MakeDurable(checked((int)offset), checked((int)length));
        }

        public void Dispose()
        {
        }

        private void NeedRoom(long length, string operation)
        {
            long growth = length - node.Current.Length;
            if (growth > 0 && disk.UsedBytes() + growth > disk.CapacityBytes)
            {
                throw new DiskFullException(path, operation);
            }
        }
    }
}
