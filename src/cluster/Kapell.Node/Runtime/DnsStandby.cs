using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;

namespace Kapell.Node.Runtime;

/// <summary>
/// A standby DNS server for the time when kapell is stopped, upgrading or crashed, while its containers keep running. A shell blocks on a
/// pipe from this process. When the process exits in any way, the shell execs <c>kapell dns</c> with the cached names.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class DnsStandby(ClusterLayout layout)
{
    private readonly Daemon _daemon = new NodeDaemons(layout).Standby;
    private Process? _shell; // referenced so that garbage collection does not close the pipe

    /// <summary>Starts the waiting shell, and stops an earlier process's standby. Call it once this process's DNS server answers.</summary>
    /// <param name="flags">The flags of <c>kapell dns</c>.</param>
    /// <returns>The watch that restarts the shell.</returns>
    public DaemonWatch Start(IReadOnlyList<string> flags, TimeProvider time, TextWriter output)
    {
        void Launch() => _shell = _daemon.Start([.. ShellScript.Command("standby.sh"), Environment.ProcessPath!, "dns", .. flags]);
        Stop();
        Directory.CreateDirectory(layout.NamesDir);
        Launch();
        bool IsWaiting() => _shell is { HasExited: false } && !Signals.IsSuspended(_shell.Id);
        return new DaemonWatch(_daemon, _ => Task.FromResult(IsWaiting()), t => Task.Run(Launch, t), time, output);
    }

    /// <summary>Makes the standby start serving now, because this process is about to exit.</summary>
    public void TakeOver() => _shell?.StandardInput.Close();

    /// <summary>Stops the standby, once the cluster has no containers left that need DNS.</summary>
    public void Stop()
    {
        if (!File.Exists(_daemon.PidFile)) // after an early failure the folder may be missing
        {
            return;
        }

        if (_daemon.Find() is { } running)
        {
            Signals.Send(running, Signals.Terminate);
        }

        File.Delete(_daemon.PidFile);
    }
}
