using System.Text;
using Kapell.Base;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Sim.World;
using Kapell.Storage;

namespace Kapell.Sim.Faults;

/// <summary>
/// Flips bits in the members' files, and lets the members repair them. Values are damaged on any number of members, but each keeps two
/// intact copies. A checkpoint or log is damaged on one member at a time, which is replaced if it restarts before its repair.
/// </summary>
internal sealed class BitFlips(Simulation sim, Prng prng)
{
    private readonly MembershipTask _membership = new(sim, prng.Split());
    private readonly HashSet<(string Key, long Revision)> _flipped = [];
    private readonly int _scrubMilliseconds = prng.NextInt(200, 6000);
    private bool _ended;

    public int Values => _flipped.Count;

    public int Files { get; private set; }

    public int Replaced { get; private set; }

    public bool IsRepaired { get; private set; }

    public void Begin()
    {
        _membership.End(); // It then plans no change of its own.
        _membership.Begin();
        Repeat(400, Strike);
        Repeat(_scrubMilliseconds, Repair);
    }

    public void End() => (_ended, IsRepaired) = (true, false);

    private void Repeat(int milliseconds, Action action) => sim.EventQueue.In(prng.NextInt(1, milliseconds) * 1000L, () =>
    {
        action();
        Repeat(milliseconds, action);
    });

    private void Repair()
    {
        foreach (SimMember refused in sim.Members.Where(static m => m is { IsWiped: true, HasDamagedFile: true }))
        {
            refused.HasDamagedFile = false;
            _membership.Replace(refused.Number);
            Replaced++;
        }

        int damaged = sim.Running.ToArray().Count(static process => process.Paused || !process.Scrub());
        IsRepaired = damaged == 0 && _membership.IsIdle;
    }

    private void Strike()
    {
        if (_ended || sim.Running.ToArray() is not { Length: > 0 } running)
        {
            return;
        }

        MemberProcess process = running[prng.NextInt(0, running.Length)];
        SimMember member = sim.Member(process.Number)!;
        if (prng.Chance(0.8))
        {
            FlipValue(process, member.Disk, $"k{prng.NextInt(0, BitFlipRun.Keys)}");
        }
        else if (!sim.Members.Any(static m => m.HasDamagedFile) && _membership.CanSpare(member.Number))
        {
            FlipFile(member);
        }
    }

    private void FlipValue(MemberProcess process, MemoryDisk disk, string key)
    {
        if (!process.Store.TryGet(Encoding.UTF8.GetBytes(key), 0, out RecordAddress address)
            || RecordPages.PlaceOf(address) is not ValuePlace place)
        {
            return;
        }

        long revision = process.Store.Read(address).ModRevision;
        string path = process.Store.Values!.Folder.PathOf(place.File, isPublished: true);
        bool hasCopies = sim.Running.Count(other => other != process && other.Store.Revision >= revision) >= 2;
        if (hasCopies && disk.Paths.Contains(path) && _flipped.Add((key, revision)))
        {
            Flip(process.Number, disk, path, place.Offset + prng.NextInt(0, place.Length));
        }
    }

    private void FlipFile(SimMember member)
    {
        string[] paths = [.. member.Disk.Paths.Where(static path => Path.GetExtension(path) is ".wal" or ".checkpoint")];
        string path = paths[prng.NextInt(0, paths.Length)];
        int written = member.Disk.Content(path).AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        member.HasDamagedFile = true;
        Files++;
        Flip(member.Number, member.Disk, path, prng.NextInt(0, written));
    }

    private void Flip(int number, MemoryDisk disk, string path, int offset)
    {
        sim.Trace($"a bit flips at {offset} of {path} on {number}");
        using IDiskFile file = disk.Open(path, DiskOpen.ReadWrite);
        file.Write(offset, [(byte)(disk.Content(path)[offset] ^ (1 << prng.NextInt(0, 8)))]);
        file.Flush();
    }
}
