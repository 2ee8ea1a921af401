using Kapell.Storage;

namespace Kapell.Sim.World;

/// <summary>Returned by a simulated crash; its methods decide what happens to the disk's unflushed writes.</summary>
internal readonly struct CrashFault(SimMember member)
{
    /// <summary>Power loss: all unflushed writes are lost.</summary>
    public void DropUnsynced() => member.Disk.Crash(CrashMode.LoseUnsynced);

    /// <summary>Process crash: the kernel still writes everything.</summary>
    public void KeepUnsynced() => member.Disk.Crash(CrashMode.KeepUnsynced);

    /// <summary>Torn write: only some unflushed sectors reach the disk.</summary>
    public void Tear() => member.Disk.Crash(CrashMode.Torn);

    /// <summary>Like <see cref="Tear"/>, but some sectors also get a flipped bit.</summary>
    public void Garble() => member.Disk.Crash(CrashMode.Garbled);
}
