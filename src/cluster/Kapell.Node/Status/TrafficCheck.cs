using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Node.Traffic;

namespace Kapell.Node.Status;

/// <summary>Asks a server's traffic processes whether they answer, and whether they refuse visitors. Needs root.</summary>
[SupportedOSPlatform("linux")]
internal sealed class TrafficCheck(ClusterLayout layout, StatusReport report, TimeProvider time)
{
    private static readonly TimeSpan RefusalsShownFor = TimeSpan.FromDays(1);

    public async Task RunAsync()
    {
        await CheckAsync(TrafficFolder.Ingress);
        await CheckAsync(TrafficFolder.Router);
    }

    private static string Ago(TimeSpan time) => time.TotalMinutes switch
    {
        < 1 => "within the last minute",
        < 120 => CountedNoun.Of((int)time.TotalMinutes, "minute") + " ago",
        _ => CountedNoun.Of((int)time.TotalHours, "hour") + " ago",
    };

    private async Task CheckAsync(string part)
    {
        TrafficKeeper keeper = new(layout, part, time);
        if (!File.Exists(keeper.Folder.Table))
        {
            return;
        }

        TimeSpan waitMax = keeper.Daemon.IsSuspended() ? StatusCheck.AnswersWithin : TrafficProcess.BusyMax;
        using CancellationTokenSource late = new(waitMax, time);
        try
        {
            using ControlConnection? connection = await ControlConnection.TryOpenAsync(keeper.Folder, late.Token);
            if (connection is not null)
            {
                Show(part, Refusals.Read(await connection.AskAsync(ControlMessage.Refusals, [], late.Token)));
            }
        }
        catch (OperationCanceledException) when (late.IsCancellationRequested)
        {
            report.Add("traffic", $"the {part}'s process is frozen, so its sites do not answer\n"
                + $"  next: kapell logs {part}-traffic. A running server replaces the process within two minutes", healthy: false);
        }
        catch (IOException)
        {
            // The process is of an earlier release, or is just being replaced. The server's duty reports one that stays away.
        }
    }

    private void Show(string part, Refusals? refusals)
    {
        if (refusals is not { Count: > 0 } || refusals.Ago > RefusalsShownFor)
        {
            return;
        }

        long mebibytes = refusals.MemoryBytes >> 20;
        report.Add("traffic", $"the {part} has refused {refusals.Count} of its connections and requests for lack of memory, "
            + $"the last {Ago(refusals.Ago)}\n"
            + $"  next: unless that was a flood, restart with kapell up {NamedCluster.FlagOf(layout)} --ingress-memory {2 * mebibytes}Mi; "
            + "behind a proxy, name it in --ingress-trusted-proxies");
    }
}
