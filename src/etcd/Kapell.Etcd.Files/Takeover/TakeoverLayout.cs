using System.Text;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// The directory layout of a takeover and its crash-safe switch. The new member is staged in <c>member.takeover</c>, and its log under the
/// dedicated WAL directory if there is one. The file <c>complete</c> is the commit point: without it the next start discards the staged
/// files and begins again, with it the next start finishes the renames. etcd's files are kept unchanged under another name.
/// </summary>
internal sealed class TakeoverLayout
{
    private const string Member = "member";
    private const string Staging = "member.takeover";
    private const string Old = "member.etcd";
    private const string OldLog = "etcd";
    private const string StagingLog = "takeover";
    private readonly IDisk _disk;
    private readonly string _data;
    private readonly string? _log;

    public TakeoverLayout(IDisk disk, ReplicaSettings settings) =>
        (_disk, _data, _log) = (disk, settings.DataDirectory, settings.DedicatedWalDirectory);

    public string Snapshots => Path.Combine(_data, Member, "snap");

    public string Database => Path.Combine(Snapshots, "db");

    public string Log => _log ?? Path.Combine(_data, Member, "wal");

    public string NewSnapshots => Path.Combine(_data, Staging, "snap");

    public string NewLog => _log is null ? Path.Combine(_data, Staging, "wal") : Path.Combine(_log, StagingLog);

    private string Marker => Path.Combine(_data, Staging, "complete");

    /// <summary>True if a takeover is committed but its renames are unfinished.</summary>
    public bool IsComplete => File.Exists(Marker);

    public bool HasEtcdLog => Directory.Exists(Log) && EtcdLogReader.Find(_disk, Log).Any();

    public bool HasOwnLog =>
        Directory.Exists(Log) && _disk.List(Log).Any(static n => n.Length == 20 && n.EndsWith(".wal", StringComparison.Ordinal));

    public bool HasDatabase => File.Exists(Database);

    /// <summary>Deletes the staged files of an interrupted takeover.</summary>
    public void Discard()
    {
        foreach (string left in new[] { Path.Combine(_data, Staging), NewLog }.Where(Directory.Exists))
        {
            FolderTree.Delete(left);
        }
    }

    /// <summary>Commits the takeover by writing the marker file, once the new member is complete on disk.</summary>
    public void Complete()
    {
        string names = $"{FreeName(_data, Old)}\n{(_log is null ? "" : FreeName(_log, OldLog))}\n";
        if (_log is not null)
        {
            _disk.SyncDirectory(_log);
        }

        _disk.SyncDirectory(Path.GetDirectoryName(Marker)!);
        string temporary = Marker + ".tmp";
        using (IDiskFile file = _disk.Open(temporary, DiskOpen.Create))
        {
            file.Write(0, Encoding.UTF8.GetBytes(names));
            file.Flush();
        }

        _disk.Rename(temporary, Marker);
        _disk.SyncDirectory(Path.GetDirectoryName(Marker)!);
        _disk.SyncDirectory(_data);
    }

    /// <summary>
    /// Renames the old and the new files into place, and returns where the old ones are. Safe to repeat after a crash at any step.
    /// </summary>
    public IReadOnlyList<string> Finish()
    {
        string[] names = File.ReadAllLines(Marker);
        string old = Path.Combine(_data, names[0]);
        string member = Path.Combine(_data, Member);
        if (Directory.Exists(member) && !Directory.Exists(old))
        {
            UnsyncedFile.Rename(member, old);
            _disk.SyncDirectory(_data);
        }

        List<string> places = [old];
        if (_log is not null)
        {
            places.Add(Path.Combine(_log, names[1]));
            ExchangeLogs(_log, places[^1]);
        }

        UnsyncedFile.Rename(Path.Combine(_data, Staging), member);
        _disk.SyncDirectory(_data);
        _disk.Delete(Path.Combine(member, Path.GetFileName(Marker)));
        return places;
    }

    private void ExchangeLogs(string log, string old)
    {
        _disk.CreateDirectory(old);
        if (!Directory.Exists(NewLog))
        {
            return;
        }

        // Kapell's segment names differ from etcd's, so a retry does not move away the new segments.
        foreach (string name in _disk.List(log)
            .Where(n => EtcdSegment.Parse(log, n) is not null || !n.EndsWith(".wal", StringComparison.Ordinal)))
        {
            _disk.Rename(Path.Combine(log, name), Path.Combine(old, name));
        }

        _disk.SyncDirectory(old);
        foreach (string name in _disk.List(NewLog))
        {
            _disk.Rename(Path.Combine(NewLog, name), Path.Combine(log, name));
        }

        Directory.Delete(NewLog);
        _disk.SyncDirectory(log);
    }

    private static string FreeName(string directory, string wish)
    {
        string name = wish;
        for (int i = 2; Path.Exists(Path.Combine(directory, name)); i++)
        {
            name = $"{wish}.{i}";
        }

        return name;
    }
}
