using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Machines;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>
/// A watchdog process for an upgrade. It installs the new program once that is ready. If the program exits or does not become ready in
/// time, it starts the installed one again.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class UpgradeGuard
{
    /// <summary>How long the new program may take to become ready: ample, because the other servers stay up during an upgrade.</summary>
    private static readonly TimeSpan ReadyMax = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    /// <param name="args">The data folder, the process id, its program file, the upgrade's id, <c>service</c> if a service manager restarts
    /// it, and the arguments of the process, which may have exited by now.</param>
    public static async Task<int> RunAsync(string[] args, TimeProvider time, TextWriter output)
    {
        if (args is not [var dataDir, var process, var program, var order, var manager, .. var command]
            || !int.TryParse(process, NumberStyles.None, CultureInfo.InvariantCulture, out int pid))
        {
            throw new UpException("upgrade-guard is started by an upgrade", "kapell upgrade --help");
        }

        ClusterLayout layout = new(dataDir);
        string fault = await FaultAsync(layout, pid, time);
        if (fault.Length == 0)
        {
            string tried = ProgramTrial.OnTrialFor(program);
            ProgramTrial.Copy(tried, program, like: tried); // an older program does not install itself
            return 0;
        }

        output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z the new program {fault}: the former one comes back");
        await output.FlushAsync();
        ProgramTrial.Fail(layout, order, "it " + fault);
        Signals.Send(pid, Signals.Kill); // a service manager sees a failure, and restarts the unit
        while (Signals.IsAlive(pid))
        {
            await Task.Delay(Interval, time);
        }

        if (manager != "service")
        {
            using Process again = new NodeDaemons(layout).Server.Start([program, .. command]);
        }

        return 1;
    }

    /// <returns>Why the new program failed; empty once it is ready.</returns>
    private static async Task<string> FaultAsync(ClusterLayout layout, int pid, TimeProvider time)
    {
        for (long began = time.GetTimestamp(); time.GetElapsedTime(began) < ReadyMax;)
        {
            if (Detached.IsReady(layout, pid))
            {
                return "";
            }

            if (!Signals.IsAlive(pid))
            {
                return "ended before it was ready";
            }

            await Task.Delay(Interval, time);
        }

        return $"was not ready after {ReadyMax.TotalMinutes:0} minutes";
    }
}
