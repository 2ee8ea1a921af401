using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using Kapell.Storage;

namespace Kapell.Lab.Processes;

/// <summary>
/// PID files with the id and start time of each lab process. They identify leftover processes after the keeper was killed; the start time
/// guards against PID reuse.
/// </summary>
public static class ProcessRecord
{
    private const string Extension = ".pid";
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan ClockStep = TimeSpan.FromSeconds(2);

    /// <summary>Writes a process's id and start time to <c>NAME.pid</c> in a folder.</summary>
    public static void Write(string folder, string name, Process process)
    {
        string start = StartSinceBoot(process.Id) ?? process.StartTime.ToUniversalTime().Ticks.ToString(CultureInfo.InvariantCulture);
        UnsyncedFile.WriteText(Path.Combine(folder, name + Extension), $"{process.Id} {start}");
    }

    /// <summary>Deletes the PID file with this name, if it exists.</summary>
    public static void Delete(string folder, string name) => File.Delete(Path.Combine(folder, name + Extension));

    /// <summary>Returns the process that a PID file names, or null if the file is missing or the process has exited.</summary>
    public static Process? Find(string folder, string name)
    {
        string file = Path.Combine(folder, name + Extension);
        return File.Exists(file) ? Find(File.ReadAllText(file)) : null;
    }

    /// <summary>Polls until a process that is not a child of this one has exited.</summary>
    public static async Task WaitForEndAsync(Process process, TimeProvider time, CancellationToken cancellation)
    {
        while (!process.HasExited && !IsZombie(process.Id))
        {
            await Task.Delay(Pause, time, cancellation);
        }
    }

    /// <summary>Kills the processes of all PID files in a folder.</summary>
    /// <returns>The number of processes that were still running.</returns>
    public static int KillAll(string folder)
    {
        int killed = 0;
        foreach (string file in Directory.EnumerateFiles(folder, "*" + Extension))
        {
            using Process? process = Find(File.ReadAllText(file));
            if (process is not null)
            {
                process.Kill();
                killed++;
            }
        }

        return killed;
    }

    private static Process? Find(string record)
    {
        if (record.Split(' ') is not [string id, string start] || !int.TryParse(id, out int pid))
        {
            return null;
        }

        Process? process = null;
        try
        {
            process = Process.GetProcessById(pid);
            if (!IsZombie(pid) && HasStart(process, start))
            {
                return process;
            }
        }
        catch (Exception e) when (e is ArgumentException or InvalidOperationException or Win32Exception)
        {
            // The process has exited, or belongs to another user and so not to the lab.
        }

        process?.Dispose();
        return null;
    }

    /// <param name="start">The result of <see cref="StartSinceBoot"/>; from other systems and earlier releases, a time in ticks.</param>
    private static bool HasStart(Process process, string start) => long.TryParse(start, CultureInfo.InvariantCulture, out long ticks)
        ? (process.StartTime.ToUniversalTime() - new DateTime(ticks, DateTimeKind.Utc)).Duration() < ClockStep
        : start == StartSinceBoot(process.Id);

    /// <summary>Returns the boot's ID and the clock ticks from the boot to the process's start; null if /proc lacks the process.</summary>
    /// <remarks>On Linux <see cref="Process.StartTime"/> moves with each step of the clock, as after a virtual machine's pause.</remarks>
    private static string? StartSinceBoot(int pid)
    {
        const int StartField = 19; // starttime, field 22 in proc(5)
        return StatOf(pid) is { } fields ? $"{File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim()}/{fields[StartField]}" : null;
    }

    /// <summary>True for a process that has exited but is not yet reaped, which .NET reports as running.</summary>
    private static bool IsZombie(int pid) => OperatingSystem.IsLinux() && StatOf(pid) is null or ["Z", ..];

    /// <summary>Returns the fields of /proc/PID/stat that follow the process's name; null if there is no such file.</summary>
    private static string[]? StatOf(int pid)
    {
        try
        {
            string stat = File.ReadAllText($"/proc/{pid}/stat");
            return stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        }
        catch (IOException)
        {
            return null;
        }
    }
}
