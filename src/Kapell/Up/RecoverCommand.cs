using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Node;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;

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
            "Without --lost it only says which servers do not answer. Nothing old is deleted, and a server that comes back joins again by "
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
        string[] silent = [.. (await recovery.LostAsync(CancellationToken.None)).Order(StringComparer.Ordinal)];
        if (!silent.SequenceEqual(lost.Value.Order(StringComparer.Ordinal)))
        {
            string names = string.Join(',', silent);
            string state = silent.Length == 0 ? "no other server is known" : $"{names} do not answer, and this server has no majority";
            throw new UpException(
                lost.Value.Count == 0 ? $"{state}. {await recovery.MissingAsync(CancellationToken.None)} after a recovery"
                    : $"the servers that do not answer are {names}, not {string.Join(',', lost.Value)}",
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
