using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell invite</c>: prints the command that another machine joins the cluster with.</summary>
internal static class InviteCommand
{
    private static readonly TimeSpan LifeMin = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ServerLifeMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan LifeMax = TimeSpan.FromDays(3650);

    /// <param name="output">Receives only the join command, so that a script can capture it.</param>
    /// <param name="remarks">Receives the explanations for the user.</param>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, TextWriter remarks,
        CancellationToken stopping)
    {
        FlagSet flags = new("kapell invite",
            "Prints the command that another machine joins the cluster of a data folder with. Run it where kapell up runs.\n" +
            "The first time it also creates the RBAC bindings for joining machines and nodes: kubectl get clusterrolebindings shows "
                + "them.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        FlagValue<bool> isForServer = flags.Bool("control-plane", false,
            "Invite one more server instead of worker nodes. The command works once, within an hour, and gives that machine the cluster's "
                + "keys.");
        FlagValue<TimeSpan> life = flags.Duration("ttl", TimeSpan.FromHours(24),
            "How long the command can be used, by any number of machines. With --control-plane at most 1h.");
        FlagValue<string> server = flags.String("server", "",
            "Where the other machine reaches the API server, https://HOST:PORT; empty for this node's address.");
        flags.Examples.Add("kapell invite --ttl 1h");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (life.Value < LifeMin || life.Value > LifeMax)
        {
            throw new FlagException(
                $"--ttl={GoDuration.Format(life.Value)}: must be from {GoDuration.Format(LifeMin)} to {GoDuration.Format(LifeMax)}");
        }

        TimeSpan until = isForServer.Value && !flags.WasSet("ttl") ? ServerLifeMax : life.Value;
        if (isForServer.Value && until > ServerLifeMax)
        {
            throw new FlagException(
                $"--ttl={GoDuration.Format(until)}: an invitation with --control-plane is good for at most "
                    + $"{GoDuration.Format(ServerLifeMax)}");
        }

        Uri? address = server.Value.Length == 0 ? null : Address(server.Value);
        ClusterLayout layout = dataDir.Layout();
        try
        {
            ReadyState facts = RunningServer.Of(layout);
            bool hasNoNode = facts.NoNode;
            if (hasNoNode && isForServer.Value)
            {
                throw new UpException("a cluster that began with --no-node has one server", "leave out --control-plane, for worker nodes");
            }

            if (NodeChoice.HasSimulatedNode(layout) && !hasNoNode)
            {
                throw new UpException("this cluster's node is simulated, and has no network for other machines' pods",
                    "invite from a cluster with a real node; or add simulated ones with kapell up --simulated-nodes");
            }

            JoinCommandLine command =
                await new Invitation(layout, facts.SecurePort, Settings(layout, facts),
                    time) { IsForServer = isForServer.Value }.MakeAsync(address, until, stopping);
            if (Platform.IsLinux && layout.IsIsolated)
            {
                remarks.WriteLine(await OpenIsolatedAsync(layout, stopping));
            }

            remarks.WriteLine($"Run this as root on the machine that is to {(isForServer.Value ? "become a server" : "join")}:");
            await remarks.FlushAsync(stopping);
            output.WriteLine(command.Reveal());
            await output.FlushAsync(stopping);
            remarks.WriteLine($"It is good until {command.Expires.UtcDateTime:yyyy-MM-dd HH:mm} UTC, for " +
                $"{(isForServer.Value ? "one machine, which gets the cluster's keys" : "any number of machines")}. To revoke it earlier:");
            remarks.WriteLine(ClusterHints.Address($"  kubectl -n kube-system delete secret {command.SecretName}"));
            return 0;
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"{layout.DataDir} is not readable for this user: {e.Message}",
                $"run: sudo kapell invite --data-dir {ShellText.Quote(layout.DataDir)}");
        }
    }

    /// <summary>Lets other machines reach a cluster's isolated nodes, if its settings allow that.</summary>
    /// <returns>A remark for the user.</returns>
    [SupportedOSPlatform("linux")]
    private static async Task<string> OpenIsolatedAsync(ClusterLayout layout, CancellationToken stopping)
    {
        await NodeChoice.RefuseForeignAsync(layout);
        if (!ClusterLayout.IsRoot || NamedCluster.In(layout) is not { } named)
        {
            return "warning: other machines cannot reach an ordinary user's nodes; use --workers, or create the cluster with sudo";
        }

        ClusterOptions options = UpOptions.AsLastStarted(layout);
        if (!NodeNetwork.AdmitsGuests(options))
        {
            return $"warning: {named.Name} is closed to other machines; start it with --tls-san ADDRESS, and invite again";
        }

        await new NodeNetwork(named).InviteAsync(options, stopping);
        return $"The store, kubelets and pod network of {named.Name} are now open to machines that route "
            + $"{named.NodeRanges("0.0.0.0")} through this one. Add that route on the other machine.";
    }

    private static Uri Address(string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out Uri? uri) && uri.Scheme == Uri.UriSchemeHttps && uri.PathAndQuery == "/"
            && uri.UserInfo.Length == 0 && uri.Fragment.Length == 0 ? uri
            : throw new FlagException($"--server=\"{text}\": write it like https://192.0.2.10:6443");

    private static NodeSettings Settings(ClusterLayout layout, ReadyState facts) =>
        facts.ServiceCidr is { } services && (facts.NoNode
            ? File.ReadAllText(SimulatedMachine.RangeFile(layout)).Trim() : PodCidrFiles.Kept(layout)) is { Length: > 0 } pods
        ? new NodeSettings
        {
            ClusterCidr = pods, ServiceCidr = services,
            Disabled = [.. facts.Disabled],
            SeccompDefault = facts.SeccompDefault, Tunnel = facts.NoNode,
        }
        : throw new UpException("an older kapell started this cluster, and it cannot invite",
            "stop it with kapell down, and start it again with kapell up");
}
