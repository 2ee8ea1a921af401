using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Node.Runtime;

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
        ClusterFlags dataDir = new(flags, "The server's folder.");
        FlagValue<IReadOnlyList<string>> lost = flags.List("lost", [],
            "The names of the servers that are lost, separated by commas: all that do not answer. On a lone server with a damaged log, "
                + $"{Recovery.LastWrites} gives up those from the damage on.");
        flags.Examples.Add("kapell recover --lost=server2,server3");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        ClusterLayout layout = dataDir.Layout();
        ClusterFlags.Announce(layout);
        if (File.Exists(layout.JoinedFile))
        {
            throw new UpException($"{layout.DataDir} holds a node, which has no store", "run kapell recover on a server that is left");
        }

        FormatStamp.Check(layout, BuildFacts.Version);
        IReadOnlyList<string> lostServers = lost.Value;
        if (lost.Value is [Recovery.LastWrites] && layout.Record.Read().IsOnlyMember())
        {
            StoreRecovery.GiveUpLastWrites(layout);
            output.WriteLine("The former store keeps the changed parts of its log in wal-as-found. "
                + $"A claim from after the damage is lost, but its files stay in {layout.Volumes}");
            lostServers = [Recovery.NoServer];
        }

        ClusterOptions options = UpOptions.AsLastStarted(layout);
        string host = MachineNode.AddressOf(options, PodCidrFiles.Kept(layout));
        StoreRecovery store = new(layout, options, time);
        InstanceLock? locked = null;
        OperationRunner runner = null!;
        async Task PerformAsync(HostStep step, CancellationToken stopping)
        {
            int? holder = locked is null ? InstanceLock.Holder(layout) : null;
            if (step is not StopServer)
            {
                runner.Content = step is InspectStore ? await store.InspectAsync(isRunning: holder is not null, stopping)
                    : await store.BuildAsync("https://" + DualStack.WithPort(host, options.EtcdPeerPort), stopping);
                return;
            }

            if (holder is > 0)
            {
                await ServerProcess.StopAsync(holder.Value, layout, StopMax, time, output);
            }

            locked = InstanceLock.Take(layout);
        }

        runner = new OperationRunner(options, time, ClusterHints.Printer(output))
        {
            Member = () => locked is null && InstanceLock.Holder(layout) is not null ? MemberState.Running : MemberState.Stopped,
            PerformHostStep = PerformAsync,
        };
        try
        {
            await runner.RunAsync(new Recovery(lostServers), CancellationToken.None);
        }
        finally
        {
            locked?.Dispose();
        }

        return await UpCommand.RunAsync(["--detach", $"--data-dir={layout.DataDir}"], time, output);
    }
}
