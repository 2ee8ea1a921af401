using Kapell.Lab.Facts;

namespace Kapell.Lab;

/// <summary>
/// A set of simulated machines on one host, with fault injection. In a store lab each machine is one member process on loopback; in a
/// cluster lab it is a set of Linux namespaces. Safe for concurrent use, except for two calls about the same machine. Methods that return a
/// string describe their result in a sentence.
/// </summary>
/// <exception cref="LabException">
/// Thrown by any method if the name is unknown, or the machine's state does not allow the action.
/// </exception>
public interface ILab : IAsyncDisposable
{
    /// <summary>Creates and starts all machines, and returns when they are serving.</summary>
    Task StartAsync(IProgress<string> progress, CancellationToken cancellation);

    /// <summary>Returns the current state of the machines, the store and the faults.</summary>
    Task<LabFacts> FactsAsync(CancellationToken cancellation);

    /// <summary>Kills all processes of a machine at once. Unlike after a power cut, unsynced writes survive.</summary>
    Task<string> KillAsync(string name, CancellationToken cancellation);

    /// <summary>Restarts a killed machine with its existing data.</summary>
    Task<string> StartAsync(string name, CancellationToken cancellation);

    /// <summary>Suspends a machine's processes. Their connections stay open but get no response.</summary>
    Task<string> FreezeAsync(string name, CancellationToken cancellation);

    /// <summary>Resumes a frozen machine.</summary>
    Task<string> WakeAsync(string name, CancellationToken cancellation);

    /// <summary>Partitions these machines from the rest. They still reach each other, and clients reach all machines.</summary>
    /// <param name="oneWay">True drops only the traffic that these machines send.</param>
    Task<string> CutAsync(IReadOnlyList<string> names, bool oneWay, CancellationToken cancellation);

    /// <summary>Adds latency to all traffic between a machine and the other machines. Zero removes it.</summary>
    Task<string> DelayAsync(string name, TimeSpan delay, CancellationToken cancellation);

    /// <summary>Removes all partitions, delays and clock offsets, and frees filled disks.</summary>
    Task<string> HealAsync(CancellationToken cancellation);

    /// <summary>Replaces the disk of a killed machine with an empty one.</summary>
    Task<string> WipeAsync(string name, CancellationToken cancellation);

    /// <summary>Gives a machine another address, as when its DHCP lease ends.</summary>
    Task<string> ReaddressAsync(string name, CancellationToken cancellation);

    /// <summary>Shifts the wall clock of Kapell's components on a machine. Timers and other programs' clocks are not affected.</summary>
    /// <param name="offset">The offset from the real time.</param>
    Task<string> SetClockAsync(string name, TimeSpan offset, CancellationToken cancellation);

    /// <summary>Fills the machine's disk.</summary>
    Task<string> FillAsync(string name, CancellationToken cancellation);

    /// <summary>Returns the prefix and environment for running a command on a machine or on the host.</summary>
    /// <param name="name">The machine's name, or null to run on the host with access to all machines.</param>
    LabShell ShellOf(string? name);
}
