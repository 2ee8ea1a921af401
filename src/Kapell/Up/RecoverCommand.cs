using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Node;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;

namespace Kapell.Cli.Up;

/// <summary><c>kapell recover</c>: continues the cluster with this server alone, after etcd has lost its quorum.</summary>
[SupportedOSPlatform("linux")]
internal static class RecoverCommand
{
    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(30);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell recover",
            "Continues the cluster with this server alone, after the permanent loss of a majority of the servers (quorum loss).\n" +
            "Without --lost it only says what would be lost. Nothing old is deleted, and a server that comes back joins again by "
                + "itself.");
        FlagValue<string> dataDir = flags.String("data-dir", ClusterLayout.ClusterDataDir, "The server's folder.");
        FlagValue<IReadOnlyList<string>> lost = flags.List("lost", [],
            "The names of the servers that are lost, separated by commas: all that do not answer.");
        flags.Examples.Add("kapell recover --lost=server2,server3");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        ClusterLayout layout = new(dataDir.Value);
        UpOptions options = UpOptions.Parse([$"--data-dir={layout.DataDir}"], output)!; // null only for --help
        string host = new MachineNode(options.Cluster, false, layout, time, output).Address(PodCidrFiles.Kept(layout));
        string peerUrl = $"https://{host}:{options.Cluster.EtcdPeerPort}";
        Recovery recovery = new(layout, options.Cluster, peerUrl, time);
        RecoveryChoice choice = await recovery.LostAsync(CancellationToken.None);
        if (!choice.IsConfirmedBy(lost.Value))
        {
            string names = string.Join(',', choice.Lost);
            throw new UpException(
                lost.Value.Count == 0 ? $"{choice.State}. {await recovery.MissingAsync(CancellationToken.None)} after a recovery"
                    : $"the servers that a recovery gives up are {names}, not {string.Join(',', lost.Value)}: {choice.State}",
                $"start them if you can: then nothing is missing. If they are lost for good: kapell recover --data-dir {layout.DataDir} "
                    + $"--lost={names}");
        }

        if (InstanceLock.Holder(layout) is > 0 and int pid)
        {
            await DownCommand.StopProcessAsync(pid, layout, StopMax, time, output);
        }

        output.WriteLine(await recovery.RunAsync(CancellationToken.None));
        return await UpCommand.RunAsync(["--detach", $"--data-dir={layout.DataDir}"], time, output);
    }
}
