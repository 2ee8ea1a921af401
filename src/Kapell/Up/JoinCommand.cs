using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Lifecycle;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;

namespace Kapell.Cli.Up;

/// <summary><c>kapell join</c>: this machine becomes a node of another machine's cluster.</summary>
[SupportedOSPlatform("linux")]
internal static class JoinCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        JoinOptions? options = JoinOptions.Parse(args, output);
        if (options is null)
        {
            return 0;
        }

        if (!Environment.IsPrivilegedProcess)
        {
            throw new UpException("kapell join runs containers and needs root for that", CalledAs.Again("sudo", "join", args));
        }

        ClusterLayout layout = new(options.Cluster.DataDir);
        DiskSpace.ReleaseReserveIfFull(layout, () => NodePath.HasPods(layout));
        StartPlan plan = await new StartProbe(layout, options.Install, onlyLooks: true, output)
            .PlanAsync(new StartFacts(layout.DataDir, NodeChoice.Real) { Detaches = options.Detach });
        await UpCommand.CheckStartAsync(options.Cluster, options.Settings, time);
        if (options.Request is { Token: var token })
        {
            TokenArgument.Hide(token);
            args = TokenArgument.Masked(args, token);
        }

        if (plan.Role == ProcessRole.Launcher)
        {
            Environment.SetEnvironmentVariable(TokenArgument.Variable, options.Request?.Token);
            return await Detached.RunAsync("join", options.Cluster, args, time, output);
        }

        MachineRecord record = layout.Record.Read();
        bool isServer = !File.Exists(layout.JoinedFile) && (record.HasPeers() || record.Pending?.Kind == PendingKind.Join);
        if (options.IsServer || (options.Request is null && isServer))
        {
            return await RunServerAsync(layout, options, isServer, time, output);
        }

        RefuseServerSettings(options);
        WorkerRole worker = new(options.Cluster, options.Request, options.Flags,
            cluster => new MachineNode(cluster, options.Runtime, options.Install, time, output), time, output);
        return await UpCommand.RunAsync("join", new ClusterHost(worker), plan, layout, time, output);
    }

    /// <exception cref="UpException">The configuration file has a setting that would have no effect on a worker.</exception>
    public static void RefuseServerSettings(JoinOptions options)
    {
        if (options.Settings.Foreign.FirstOrDefault(static s => s is not { Name: "node", Text: NodeChoice.Real }) is { } foreign)
        {
            throw new UpException($"{foreign.From}: {foreign.Name} is a setting of servers, and this machine is a worker node",
                "remove it from the file");
        }
    }

    /// <summary>
    /// Joins as a server unless the folder has a store, and then continues as <c>kapell up</c>. Upgrades and systemd repeat the first
    /// command, whose invitation is used.
    /// </summary>
    /// <param name="isServer">True if the folder is, or is becoming, one of several servers.</param>
    private static async Task<int> RunServerAsync(ClusterLayout layout, JoinOptions options, bool isServer, TimeProvider time,
        TextWriter output)
    {
        if (options.Cluster.Tunnel)
        {
            throw new FlagException("--tunnel is for worker nodes; servers must be able to dial each other");
        }

        bool hasStore = Directory.Exists(layout.Etcd);
        if (File.Exists(layout.JoinedFile) || (hasStore && !isServer))
        {
            throw new UpException($"{layout.DataDir} holds a {(hasStore ? "cluster of its own" : "worker node")}",
                "choose an empty folder with --data-dir, or move this one away");
        }

        if (!hasStore && options.Request is { } invitation)
        {
            ServerJoin join = new(layout, invitation, options.Cluster, options.Flags, time, output.WriteLine);
            bool isJoined = false;
            await Foreground.RunAsync(async stopping =>
            {
                try
                {
                    output.WriteLine($"joins the cluster at {invitation.Server.Authority} as a server; this machine is "
                        + $"{await join.RunAsync(stopping)}");
                }
                catch (UpException e) when (isServer && layout.Record.Read() is { Seed: not null, HasRun: false, Pending: null })
                {
                    output.WriteLine($"an earlier command has joined this server, and its invitation is not needed again ({e.Why})");
                }

                isJoined = true;
            });
            if (!isJoined)
            {
                return 1;
            }
        }
        else if (!isServer)
        {
            throw new UpException($"{layout.DataDir} belongs to no cluster yet",
                "run kapell invite --control-plane on a server, and use the command that it prints");
        }

        // As saved flags alone, the typed ones would lose against the configuration file.
        return await UpCommand.RunAsync([.. options.Settings.Values.Where(static s => s.From == StartSettings.CommandLine)
            .SelectMany(static s => s.Text.Split('\n').Select(v => $"--{s.Name}={v}")), "--node=real"], time, output);
    }
}
