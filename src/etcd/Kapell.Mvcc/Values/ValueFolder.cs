using System.Globalization;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Mvcc.Values;

/// <summary>
/// The value files in a member's checkpoint directory. A file is <c>NUMBER.values.new</c> until a checkpoint names it, and then
/// <c>NUMBER.values</c>. The store, its successor from a snapshot, and the senders of snapshots share one folder. Thread-safe.
/// </summary>
/// <param name="memoryBytes">The size of a store's records from which on it keeps its values in files.</param>
internal sealed class ValueFolder(IDisk disk, string directory, long memoryBytes)
{
    private const string Published = ".values", Unpublished = ".values.new";
    private const int NumberLength = 8;

    private readonly Lock _lock = new(); // guards the three fields below
    private readonly Dictionary<int, int> _openCounts = [];
    private readonly Dictionary<int, int> _closedLengths = [];
    private int _lastNumber;
    private long _unusedBytes;

    public long MemoryBytes => memoryBytes;

    /// <summary>A shorter value stays in memory, where it costs little more than its key.</summary>
    public int ValueBytesMin { get; init; } = 128;

    /// <summary>The size at which a file is complete.</summary>
    public int FileBytes { get; init; } = 32 << 20;

    /// <summary>The most bytes of values that one request may read while it blocks the store.</summary>
    public long RequestBytesMax { get; init; } = long.MaxValue;

    /// <summary>Runs the sync of a complete file on another thread. Null leaves it to the next checkpoint.</summary>
    public Func<Action, Task>? Beside { get; init; }

    /// <summary>Creates a nameless file, for a store that writes no checkpoint with value files. The directory is then only read.</summary>
    public Func<IDiskFile>? Scratch { get; init; }

    /// <summary>Receives the message of each newly found damage.</summary>
    public Action<string>? Damaged { get; init; }

    /// <summary>Set with each newly found damage, until a checkpoint has replaced the log entries that may need that value.</summary>
    public bool HasNewDamage { get; set; }

    /// <summary>A failed fsync. The kernel may have dropped the pages, so only a replay of the log restores the values.</summary>
    public IOException? Failure { get; set; }

    /// <summary>The size of the closed files, which only a newer checkpoint can free.</summary>
    public long UnusedBytes => Volatile.Read(ref _unusedBytes);

    public long FreeBytes => disk.FreeBytes(directory);

    public DamagedCopies Copies { get; } = new(disk, Path.Combine(directory, "damaged"));

    /// <summary>Deletes the files of an earlier process that no checkpoint names. Call it once, before a store uses the folder.</summary>
    /// <param name="readNamed">Returns the files that the checkpoints name; null if that is not certain.</param>
    public void Recover(Func<IReadOnlySet<int>?> readNamed)
    {
        disk.CreateDirectory(directory);
        Lazy<IReadOnlySet<int>?> named = new(readNamed);
        foreach ((int number, bool isPublished) in List())
        {
            _lastNumber = Math.Max(_lastNumber, number);
            if (!isPublished || named.Value?.Contains(number) == false)
            {
                disk.Delete(PathOf(number, isPublished));
            }
        }
    }

    public ValueFile New()
    {
        lock (_lock)
        {
            return Opened(new ValueFile(this, _lastNumber + 1, published: null));
        }
    }

    /// <exception cref="CorruptLogException">The file is missing.</exception>
    public ValueFile Open(int number)
    {
        string path = PathOf(number, isPublished: true);
        try
        {
            return Opened(new ValueFile(this, number, disk.Open(path, DiskOpen.Read)));
        }
        catch (FileNotFoundException)
        {
            throw new CorruptLogException(path, 0, "it is missing; with an empty file in its place, the member starts without its values");
        }
    }

    /// <summary>
    /// Deletes the files that neither a store nor the newest checkpoint needs. A sender that opens one meanwhile still reads it, or fails
    /// and is repeated.
    /// </summary>
    /// <param name="named">The files of that checkpoint, which is durable.</param>
    /// <param name="deleteOlderCheckpoints">Called before the first deletion of a file that an older checkpoint may name.</param>
    /// <param name="rest">Called after each deletion, to throttle them.</param>
    public void DeleteUnused(IReadOnlySet<int> named, Action deleteOlderCheckpoints, Action rest)
    {
        List<(int Number, bool IsPublished)> unused = [.. List()];
        lock (_lock)
        {
            unused.RemoveAll(file => _openCounts.ContainsKey(file.Number) || named.Contains(file.Number));
            foreach (int number in _closedLengths.Keys.Where(number => !named.Contains(number)).ToArray())
            {
                ForgetClosed(number);
            }
        }

        if (unused.Exists(static file => file.IsPublished))
        {
            deleteOlderCheckpoints();
        }

        foreach ((int number, bool isPublished) in unused)
        {
            disk.Delete(PathOf(number, isPublished));
            rest();
        }
    }

    public void ThrowIfFailed()
    {
        if (Failure is { } failure)
        {
            throw failure;
        }
    }

    public string PathOf(int number, bool isPublished) =>
        Path.Combine(directory, number.ToString("x8", CultureInfo.InvariantCulture) + (isPublished ? Published : Unpublished));

    public IDiskFile CreateFile(int number) => Scratch?.Invoke() ?? disk.Open(PathOf(number, isPublished: false), DiskOpen.Create);

    public IDiskFile OpenToRepair(int number, bool isPublished)
    {
        Check.That(Scratch is null);
        return disk.Open(PathOf(number, isPublished), DiskOpen.ReadWrite);
    }

    public void Publish(int number)
    {
        Check.That(Scratch is null);
        disk.Rename(PathOf(number, isPublished: false), PathOf(number, isPublished: true));
    }

    public void SyncDirectory() => disk.SyncDirectory(directory);

    public void Closed(ValueFile file)
    {
        lock (_lock)
        {
            if (--_openCounts[file.Number] == 0)
            {
                _openCounts.Remove(file.Number);
                _closedLengths.Add(file.Number, file.Length);
                _unusedBytes += file.Length;
            }
        }
    }

    private ValueFile Opened(ValueFile file)
    {
        lock (_lock)
        {
            _lastNumber = Math.Max(_lastNumber, file.Number);
            _openCounts[file.Number] = _openCounts.GetValueOrDefault(file.Number) + 1;
            ForgetClosed(file.Number);
            return file;
        }
    }

    private void ForgetClosed(int number) => _unusedBytes -= _closedLengths.Remove(number, out int length) ? length : 0;

    private IEnumerable<(int Number, bool IsPublished)> List()
    {
        foreach (string name in disk.List(directory))
        {
            if (name.Length > NumberLength && name[NumberLength..] is Published or Unpublished
                && int.TryParse(name.AsSpan(0, NumberLength), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out int number))
            {
                yield return (number, name[NumberLength..] == Published);
            }
        }
    }
}
