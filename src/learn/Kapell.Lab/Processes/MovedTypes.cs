using System.Diagnostics;
using System.Runtime.Versioning;

namespace Kapell.Lab.Processes;

// The code of these types is in Kapell.Machines. Programs that use this package keep their names.

/// <summary>POSIX signals. Their numbers differ between Linux and macOS.</summary>
[UnsupportedOSPlatform("windows")]
public static class Signals
{
    /// <summary>The number of SIGSTOP.</summary>
    public static int Stop => Kapell.Machines.Signals.Stop;

    /// <summary>The number of SIGCONT.</summary>
    public static int Continue => Kapell.Machines.Signals.Continue;

    /// <summary>Sends a signal. Returns false if the process does not exist or belongs to another user.</summary>
    public static bool Send(Process process, int signal) => Kapell.Machines.Signals.Send(process.Id, signal);

    /// <summary>Detaches this process from its terminal.</summary>
    public static void LeaveTerminal() => Kapell.Machines.Signals.LeaveTerminal();
}

/// <summary>Kills a process when its parent exits.</summary>
public static class EndWithParent
{
    /// <summary>The environment variable that a parent sets to 1 to enable this for a child.</summary>
    public const string Variable = Kapell.Machines.EndWithParent.Variable;

    /// <summary>Starts to watch standard input, if <see cref="Variable"/> is set.</summary>
    public static void Watch() => Kapell.Machines.EndWithParent.Watch();
}

/// <summary>The clock of a lab machine, whose offset from the real time is in a file.</summary>
public sealed class MachineClock : TimeProvider
{
    /// <summary>The environment variable with the path of the offset file.</summary>
    public const string Variable = Kapell.Machines.MachineClock.Variable;

    private MachineClock()
    {
    }

    /// <summary>The offset clock on a lab machine, otherwise the system's.</summary>
    public static TimeProvider Current => Kapell.Machines.MachineClock.Current;

    /// <summary>Writes an offset file atomically.</summary>
    public static void Write(string file, TimeSpan offset) => Kapell.Machines.MachineClock.Write(file, offset);

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow() => Current.GetUtcNow();
}
