using System.Net.WebSockets;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Migration;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Node.Status;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell migrate</c>: moves the applications of another cluster into the one on this machine.</summary>
[SupportedOSPlatform("linux")]
internal static class MigrateCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextReader input, TextWriter output,
        CancellationToken stopping)
    {
        FlagSet flags = new("kapell migrate",
            "Moves the objects and local volumes of a running cluster of any make to this server. It shows its plan, stops the old "
                + "cluster's pods, copies, compares, and starts them here. After an interruption, the same command continues. The exit "
                + "code is 3 if everything is saved, and kapell up must run before the rest.");
        FlagValue<string> from = flags.String("from", "", "An administrator's kubeconfig of the old cluster.");
        FlagValue<string> context = flags.String("context", "", "That kubeconfig's context; empty takes the current one.");
        ClusterFlags dataDir = new(flags, "The folder of the new cluster.", isOwnByDefault: true);
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "Only show the plan, with the name of every object.");
        FlagValue<bool> yes = flags.Bool("yes", false, "Do not ask before pods are stopped.");
        FlagValue<IReadOnlyList<string>> skip = flags.List("skip", [], "Namespaces to leave out, or objects as --dry-run names them.");
        FlagValue<IReadOnlyList<string>> inPlace = flags.List("in-place", [], "Volumes that keep their path and node, and are not copied.");
        FlagValue<bool> newAddresses = flags.Bool("new-addresses", false, "Give the Services new cluster IPs.");
        FlagValue<bool> dropsGuards = flags.Bool("drop-ingress-guards", false,
            "Move without the logins and allow lists that the old ingress controller has for all its sites.");
        FlagValue<string> image = flags.String("image", "busybox",
            "The image that reads the volumes in the old cluster. One with GNU tar also keeps holes, ACLs and extended attributes.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(10), "The limit of each wait, such as for a Job.");
        FlagValue<bool> undo = flags.Bool("undo", false, "Stop the moved pods here, and start them in the old cluster again.");
        flags.Examples.Add("kapell migrate --from /etc/rancher/k3s/k3s.yaml --dry-run");
        flags.Examples.Add("kapell migrate --from old.yaml --skip monitoring,shop/deployments.apps/cache");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (from.Value.Length == 0)
        {
            throw new FlagException("name the old cluster's kubeconfig with --from");
        }

        if (timeout.Value <= TimeSpan.Zero || (undo.Value && dryRun.Value))
        {
            throw new FlagException(timeout.Value <= TimeSpan.Zero ? "--timeout must be more than 0" : "--undo has no --dry-run");
        }

        ClusterLayout layout = dataDir.Layout();
        await NodeOwner.BecomeAsync(layout, time);
        ClusterFlags.Announce(layout);
        using KubeClient source = new(ClusterFlags.Load(from.Value, context.Value).WithUserAgent("kapell-migrate"), time);
        using DirectoryLock? alone = dryRun.Value ? null : MigrationRecord.Lock(layout);
        ReadyState? server = InstanceLock.Holder(layout) is null ? null : RunningServer.Of(layout);
        using KubeClient? target = server is null ? null : Connect(layout, server.SecurePort, source.Config.Timeout, time);
        if (server is null && !dryRun.Value && !dataDir.IsGiven)
        {
            new VolumesLink(layout, ConfigFile.PathIn(ConfigFile.Usual, "local-volumes-dir") ?? "").Ensure(); // as kapell up will
        }

        MigrationOptions options =
            new(skip.Value, inPlace.Value, !newAddresses.Value, image.Value, timeout.Value, dryRun.Value, dropsGuards.Value);
        void Say(string line) => output.WriteLine(VisibleText.Line(ClusterHints.Address(line)));
        ClusterMigration migration = new(layout, source, target, options, time, Say)
        {
            Node = server?.NodeName,
            Confirm = what => new ClusterCommands(time, input, output).Confirm(what, yes.Value),
        };
        try
        {
            MigrationOutcome outcome = undo.Value ? await migration.UndoAsync(stopping) : await migration.RunAsync(stopping);
            return outcome switch { MigrationOutcome.Done => 0, MigrationOutcome.Paused => 3, _ => 1 };
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or TimeoutException or WebSocketException)
        {
            throw new UpException(e.Message, "check that the clusters answer, and that --from is an administrator's kubeconfig. The same "
                + "command then continues, and --undo goes back");
        }
    }

    // The usual deadline of a server's commands is too short for a large definition, or for a webhook that does not run yet.
    private static KubeClient Connect(ClusterLayout layout, int port, TimeSpan timeout, TimeProvider time)
    {
        using KubeClient usual = ClusterRequests.AsAdministrator(layout, port, time);
        return new KubeClient(usual.Config.WithUserAgent("kapell-migrate") with { Timeout = timeout }, time);
    }
}
