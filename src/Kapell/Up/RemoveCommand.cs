using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell remove NODE</c>: removes a machine from the cluster permanently.</summary>
internal static class RemoveCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell remove NODE",
            "Removes a machine from the cluster permanently, also one that is lost: its pods are evicted and its certificates revoked. " +
                "Run it on a server.");
        ClusterFlags dataDir = new(flags, "The folder of this server.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(5), "How long the eviction of its pods may take.");
        FlagValue<bool> keep = flags.Bool("keep-keys", false,
            "Do not rotate the cluster's keys after removing a server. Safe only if you control that server's disk, which holds them.");
        FlagValue<bool> abandons = flags.Bool("abandon-volumes", false,
            "Remove the machine although it has local volumes. Their files stay on its disk, out of the cluster's reach.");
        FlagValue<bool> moves = flags.Bool("move-volumes", false,
            "Move its local volumes to other nodes first: from the machine if it answers, else from this server's newest copy.");
        FlagValue<bool> yes = flags.Bool("yes", false, "With --move-volumes: do not ask about a copy's age, or erasing a deleted claim.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "Only check the removal, and name the volumes that would stay behind.");
        flags.Examples.Add("kapell remove server3");
        flags.Examples.Add("kapell remove node2 --move-volumes");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments.Count != 1)
        {
            throw new FlagException("name exactly one machine to remove, as kubectl get nodes shows it");
        }

        if (yes.Value && !moves.Value)
        {
            throw new FlagException("--yes is only for --move-volumes");
        }

        (ClusterLayout layout, string node) = (dataDir.Layout(), flags.Arguments[0]);
        ClusterFlags.Announce(layout);
        ReadyState server = RunningServer.Of(layout);
        OperationRunner runner = RunningServer.Runner(layout, server, time, ClusterHints.Printer(output));
        Removal Plan(bool abandonsVolumes) => new(node, keep.Value, timeout.Value) { AbandonsVolumes = abandonsVolumes };
        using KubeClient client = ClusterRequests.AsAdministrator(layout, server.SecurePort, time);
        bool offers = !moves.Value && !abandons.Value && !dryRun.Value && !Console.IsInputRedirected && !Console.IsOutputRedirected;
        if (Platform.IsLinux && (moves.Value || (offers && await HasClaimsAsync(client, node, stopping))))
        {
            await CheckAsync(runner, Plan(abandonsVolumes: true), stopping);
            VolumesCommand volumes = new(layout, client, time, Console.In, output)
            {
                Timeout = timeout.Value,
                IsConfirmed = yes.Value,
                IsOffer = offers,
                IsDryRun = dryRun.Value,
            };
            await volumes.EmptyAsync(node, abandons.Value, (leaves, ending) => RemoveAsync(runner, Plan(leaves), layout, output, ending));
        }
        else if (dryRun.Value)
        {
            string loss = (await CheckAsync(runner, Plan(abandons.Value), stopping) as Say)?.Says ?? "it has no local volumes";
            output.WriteLine(VisibleText.Line($"{node} would be removed; {loss}"));
            output.WriteLine(ClusterCommands.NothingChanged);
        }
        else
        {
            await RemoveAsync(runner, Plan(abandons.Value), layout, output, stopping);
        }

        return 0;
    }

    /// <returns>False also if the API server does not tell, which the removal then explains.</returns>
    private static async Task<bool> HasClaimsAsync(KubeClient client, string node, CancellationToken stopping)
    {
        try
        {
            return await client.FindAsync(Resources.Nodes, new ObjectKey("", node), stopping) is not null
                && (await LocalClaims.ListWithLostAsync(client, stopping)).Any(claim => claim.MayBeOn(node));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false;
        }
    }

    /// <returns>The removal's first step.</returns>
    /// <exception cref="UpException">It cannot begin.</exception>
    private static async Task<Step> CheckAsync(OperationRunner runner, Removal removal, CancellationToken stopping) =>
        removal.Next(await runner.ObserveAsync(removal, stopping)) switch
        {
            Refuse refusal => throw new UpException(refusal.Why, refusal.Next),
            Wait wait => throw new UpException(wait.Why, wait.Next),
            var first => first,
        };

    private static async Task RemoveAsync(
        OperationRunner runner, Removal removal, ClusterLayout layout, TextWriter output, CancellationToken stopping)
    {
        await runner.RunAsync(removal, stopping);
        if (removal.IsRotationDue)
        {
            output.WriteLine("A removed server knew the cluster's keys and the recovery phrase, so they are rotated now");
            await runner.RunAsync(new KeyRotation(mustFinish: false), stopping);
            if (!File.Exists(layout.PhraseShownFile) && !Console.IsOutputRedirected)
            {
                output.WriteLine("\nWrite down the new recovery phrase:");
                BackupCommand.ShowPhrase(layout, output);
            }
        }
    }
}
