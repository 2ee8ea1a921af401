using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Lifecycle;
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
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "Only check the removal, and name the volumes that would stay behind.");
        flags.Examples.Add("kapell remove server3");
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

        ClusterLayout layout = dataDir.Layout();
        ClusterFlags.Announce(layout);
        OperationRunner runner = RunningServer.Runner(layout, RunningServer.Of(layout), time, ClusterHints.Printer(output));
        Removal removal = new(flags.Arguments[0], keep.Value, timeout.Value) { AbandonsVolumes = abandons.Value };
        if (dryRun.Value)
        {
            output.WriteLine(VisibleText.Line(removal.Next(await runner.ObserveAsync(removal, stopping)) switch
            {
                Refuse refusal => throw new UpException(refusal.Why, refusal.Next),
                Wait wait => throw new UpException(wait.Why, wait.Next),
                Say loss => $"{flags.Arguments[0]} would be removed; {loss.Says}",
                _ => $"{flags.Arguments[0]} would be removed; it has no local volumes",
            }));
            output.WriteLine(ClusterCommands.NothingChanged);
            return 0;
        }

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

        return 0;
    }
}
