using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Node;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Upgrades;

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

        if (options.Request is { Token: var token })
        {
            TokenArgument.Hide(token);
            args = TokenArgument.Masked(args, token);
        }

        if (options.Detach)
        {
            Environment.SetEnvironmentVariable(TokenArgument.Variable, options.Request?.Token);
            return await Detached.RunAsync("join", options.Cluster, args, time, output);
        }

        ClusterLayout layout = new(options.Cluster.DataDir);
        if (options.IsServer || (options.Request is null && ServerJoin.IsDone(layout)))
        {
            return await RunServerAsync(layout, options, time, output);
        }

        NextProgram? next;
        await using (JoinedNode node = new(
            options.Cluster, options.Request, options.Flags,
            cluster => new MachineNode(cluster, options.Install, new ClusterLayout(cluster.DataDir), time, output), time, output))
        {
            await Foreground.RunAsync(async stopping =>
            {
                await node.StartAsync(stopping);
                await node.WaitAsync(stopping);
            });
            next = node.NextProgram;
        }

        if (next is not null)
        {
            return ProgramExchange.Run(layout, next, output);
        }

        output.WriteLine("stopping; containers go on and are taken over by the next kapell join (kapell down stops them too)");
        return 0;
    }

    /// <summary>Joins as a server unless that is already done, and then continues as <c>kapell up</c>.</summary>
    private static async Task<int> RunServerAsync(ClusterLayout layout, JoinOptions options, TimeProvider time, TextWriter output)
    {
        if (!ServerJoin.IsDone(layout) || (options.Request is not null && ServerJoin.HasLostStore(layout)))
        {
            JoinRequest invitation = options.Request
                ?? throw new UpException($"{layout.DataDir} belongs to no cluster yet",
                    "run kapell invite --control-plane on a server, and use the command that it prints");
            ServerJoin join = new(layout, invitation, options.Cluster.NodeName, options.Cluster.NodeIp, options.Flags, time);
            bool isReady = false;
            await Foreground.RunAsync(async stopping =>
            {
                output.WriteLine($"joins the cluster at {invitation.Server.Authority} as a server; this machine is "
                    + $"{await join.RunAsync(stopping)}");
                isReady = true;
            });
            if (!isReady)
            {
                return 1;
            }
        }

        return await UpCommand.RunAsync(
            [$"--data-dir={layout.DataDir}", $"--install={(options.Install ? "true" : "false")}",
                $"--ready-timeout={GoDuration.Format(options.Cluster.ReadyTimeout)}"], time, output);
    }
}
