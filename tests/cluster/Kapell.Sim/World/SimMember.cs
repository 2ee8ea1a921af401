using System.Text;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Sim.World;

/// <summary>
/// A simulated member: its disk, which survives restarts, and its current process, if any. Member numbers are never reused.
/// </summary>
internal sealed class SimMember(int number, Founding founding, Prng prng)
{
    public int Number { get; } = number;

    public MemoryDisk Disk { get; private set; } = new(prng.Split());

    public Founding Founding { get; } = founding;

    public Prng Prng { get; } = prng;

    public MemberProcess? Process { get; set; }

    /// <summary>True if the member's disk was destroyed; it is never started again.</summary>
    public bool IsWiped { get; private set; }

    /// <summary>True from a bit flip in the checkpoint or the log until its repair. A start may then be refused.</summary>
    public bool HasDamagedFile { get; set; }

    /// <summary>True if the member was removed from the cluster.</summary>
    public bool IsRemoved { get; set; }

    private const string MarksFile = "/marks/starts";
    private MemoryDisk? _copy;

    /// <summary>The start marks on the member's disk; see <see cref="StartMarks"/>.</summary>
    public IReadOnlyList<string> Marks
    {
        get => MarksOf(Disk);
        set => Disk.Overwrite(MarksFile, Encoding.UTF8.GetBytes(string.Join('\n', value)));
    }

    /// <summary>The start marks on the copy of the disk; null without a copy.</summary>
    public IReadOnlyList<string>? MarksOfCopy => _copy is null ? null : MarksOf(_copy);

    public bool Runs => Process is { Ended: false };

    public bool MayRun => !IsWiped && !IsRemoved;

    public static Member Entry(int number, bool learner = false)
    {
        Member member = new() { ID = (ulong)number, Name = $"m{number}", IsLearner = learner };
        member.PeerURLs.Add($"http://m{number}:2380");
        return member;
    }

    /// <summary>Copies the disk as it is now, as a snapshot of a virtual machine does.</summary>
    public void KeepCopy()
    {
        _copy = new MemoryDisk(Prng.Split());
        Disk.Paths.ToList().ForEach(p => _copy.Overwrite(p, Disk.Content(p)));
    }

    /// <summary>Replaces the disk with its copy. No process may be running on it.</summary>
    public void PutBackCopy() => (Disk, _copy) = (_copy ?? Disk, null);

    private static string[] MarksOf(MemoryDisk disk) =>
        disk.Paths.Contains(MarksFile) ? Encoding.UTF8.GetString(disk.Content(MarksFile)).Split('\n') : [];

    public void Wipe()
    {
        IsWiped = true;
        Disk = new MemoryDisk(Prng.Split());
    }
}
