using System.Globalization;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// A transient systemd unit that ends a cluster's pods when the machine shuts down, while the network is still up. It is a unit of its own
/// because pods outlive kapell: they also need it after <c>systemctl stop kapell</c>, or a start by hand.
/// </summary>
internal sealed class ShutdownUnit(ClusterLayout layout)
{
    /// <summary>The time for all that <c>kapell down</c> does besides waiting for pods.</summary>
    private static readonly TimeSpan Cleanup = TimeSpan.FromSeconds(60);

    private static bool HasSystemd => Directory.Exists("/run/systemd/system") && File.Exists("/proc/1/comm")
        && File.ReadAllText("/proc/1/comm").Trim() == "systemd";

    private string Name => $"kapell-pods-{layout.Id}.service";

    private string Script => Path.Combine(layout.RunDir, "at-shutdown");

    /// <param name="grace">The longest grace period of a pod; zero makes no unit.</param>
    /// <returns>Why pods will not end gracefully; null if they will, or the machine has no systemd.</returns>
    public async Task<string?> EnsureAsync(TimeSpan grace, CancellationToken stopping)
    {
        if (!HasSystemd)
        {
            return null;
        }

        if (!ClusterLayout.IsRoot)
        {
            return "without root, pods get no grace period when this machine shuts down: run kapell down before";
        }

        await HostProcess.RunAsync("systemctl", ["stop", Name], stopping); // fails if there is none yet
        if (grace == TimeSpan.Zero)
        {
            return null;
        }

        string runtime = Environment.GetEnvironmentVariable("DOTNET_ROOT") is { } root ? $"DOTNET_ROOT={ShellText.Quote(root)} " : "";
        Directory.CreateDirectory(layout.RunDir);
        UnsyncedFile.WriteText(Script, $"""
            [ "$(systemctl is-system-running)" = stopping ] || exit 0
            {runtime}exec {ShellText.Quote(ProgramTrial.Installed)} down --force --grace-max={GoDuration.Format(grace)} --data-dir={ShellText.Quote(layout.DataDir)}

            """, DurableFile.Private);

        // Units stop in the reverse order of their start. The scope of a login session would take the containers' shims with it.
        string scope = File.ReadAllText("/proc/self/cgroup").Split('\n', '/')
            .LastOrDefault(static p => p.EndsWith(".scope", StringComparison.Ordinal)) ?? "";
        string[] properties =
        [
            $"After=network.target network-online.target remote-fs.target {scope}", "Before=kapell.service kapell-node.service",
            $"ExecStop=/bin/sh {Script}",
            "TimeoutStopSec=" + Math.Ceiling((grace + Cleanup).TotalSeconds).ToString(CultureInfo.InvariantCulture),
        ];
        ProcessResult made = await HostProcess.RunAsync("systemd-run", ["--quiet", "--collect", "--no-block", "--service-type=oneshot",
            "--remain-after-exit", "--unit=" + Name, "--description=Kapell: ends the pods at shutdown",
            .. properties.Select(static p => "--property=" + p),
            "/bin/true"], stopping);
        return made.ExitCode == 0 ? null
            : $"pods will not end gracefully at a shutdown: systemd-run says {VisibleText.Line(made.Error.Trim())}";
    }

    /// <summary>Removes the unit. It does not wait, because at a shutdown the unit itself is the caller.</summary>
    public Task RemoveAsync(CancellationToken stopping) =>
        HasSystemd && ClusterLayout.IsRoot ? HostProcess.RunAsync("systemctl", ["stop", "--no-block", Name], stopping)
            : Task.CompletedTask;
}
