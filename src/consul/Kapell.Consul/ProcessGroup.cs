using System.Diagnostics;
using Kapell.Storage;

namespace Kapell.Consul;

/// <summary>Gives a child a process group of its own, so that a signal also reaches the programs that it has left behind.</summary>
internal static class ProcessGroup
{
    /// <summary>The program that runs its arguments in a new group; null on a system without it.</summary>
    public static string? Starter { get; } = Array.Find(["/usr/bin/setsid", "/bin/setsid"], File.Exists);

    /// <returns>False if the group has no process.</returns>
    public static async Task<bool> SignalAsync(string signal, int group)
    {
        using Process kill = ChildProcess.Start("/bin/sh", ["-c", $"kill -s {signal} -- -{group}"]);
        return (await ChildProcess.FinishAsync(kill, "", TimeSpan.FromMinutes(1), CancellationToken.None)).ExitCode == 0;
    }
}
