using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// A standby DNS server for the time when kapell is stopped, upgrading or crashed, while its containers keep running. A shell blocks on a
/// pipe from this process. When the process exits in any way, the shell execs <c>kapell dns</c> with the cached names.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class DnsStandby(ClusterLayout layout)
{
    private const string Script = "read -r _; exec \"$0\" dns \"$@\"";

    private Process? _shell; // referenced so that garbage collection does not close the pipe

    private string PidFile => Path.Combine(layout.NamesDir, "standby.pid");

    /// <summary>Starts the waiting shell, and stops an earlier process's standby. Call it once this process's DNS server answers.</summary>
    /// <param name="flags">The flags of <c>kapell dns</c>.</param>
    public void Start(IReadOnlyList<string> flags)
    {
        int? before = FindRunning();
        Directory.CreateDirectory(layout.NamesDir);
        string log = Path.Combine(layout.Logs, "dns-standby.log");
        ProcessStartInfo start = new("/bin/sh",
            ["-c", "log=$1; shift; exec setsid /bin/sh -c \"$0\" \"$@\" >\"$log\" 2>&1", Script, log, Environment.ProcessPath!, .. flags])
        {
            RedirectStandardInput = true, // never written to: EOF starts the standby
        };
        _shell = ChildProcess.Start(start);
        UnsyncedFile.WriteText(PidFile, _shell.Id + "\n");
        End(before);
    }

    /// <summary>Makes the standby start serving now, because this process is about to exit.</summary>
    public void TakeOver() => _shell?.StandardInput.Close();

    /// <summary>Stops the standby, once the cluster has no containers left that need DNS.</summary>
    public void Stop()
    {
        End(FindRunning());
        if (File.Exists(PidFile)) // after an early failure the folder may be missing
        {
            File.Delete(PidFile);
        }
    }

    /// <summary>The standby's process id, whether it waits or serves; null if it is not running.</summary>
    public int? FindRunning()
    {
        try
        {
            return File.Exists(PidFile) && int.TryParse(File.ReadAllText(PidFile), out int pid)
                && File.ReadAllText($"/proc/{pid}/cmdline").Contains(layout.NamesFile, StringComparison.Ordinal) ? pid : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private static void End(int? pid)
    {
        if (pid is { } running)
        {
            Signals.Send(running, Signals.Terminate);
        }
    }
}
