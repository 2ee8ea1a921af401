using System.Diagnostics;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machines;
using Kapell.Node.Contexts;
using Kapell.Node.Images;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell up</c>: finds the <see cref="StartPlan"/>, and performs this process's role in it.</summary>
internal static class UpCommand
{
    /// <param name="planned">In a dry run, the named cluster that a start would create.</param>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, NamedCluster? planned = null)
    {
        UpOptions? options = UpOptions.Parse(args, output, planned);
        if (options is null)
        {
            return 0;
        }

        ClusterLayout layout = new(options.Cluster.DataDir);
        await NodeChoice.RefuseForeignAsync(layout);
        if (!options.IsDryRun)
        {
            FixedRanges.ForgetUnused(layout);
        }

        string pods = IpFamilies.Check(options.Cluster);
        await CheckStartAsync(options.Cluster, options.Settings, time);

        // A launcher leaves installing to its child, whose output is logged and which Ctrl-C stops cleanly.
        StartProbe probe = new(layout, options.Install, onlyLooks: options.IsDryRun || options.Detach, output);
        StartPlan plan = await probe.PlanAsync(options.ToFacts(pods, Detached.WithoutFlag(args)));
        if (options.IsDryRun)
        {
            PrintPlan(plan, probe.Pending, layout, output);
            return 0;
        }

        probe.HandOn(plan);
        DiskSpace.ReleaseReserveIfFull(layout, () => NodePath.HasPods(layout));
        switch (plan.Role)
        {
            case ProcessRole.Launcher:
                return await Detached.RunAsync("up", options.Cluster, args, time, output);
            case ProcessRole.NamespaceEntry when Platform.IsLinux:
                UserNamespace.Enter(new IsolatedNode(layout, time).ProcessId, ["up", .. args]);
                throw new UnreachableException();
            case ProcessRole.NodeSupervisor when Platform.IsLinux:
                return await new IsolatedUp(options, plan, pods, Sharing(options, time, output), time, output).RunAsync();
            default:
                return await ServeAsync(options, plan, pods, time, output);
        }
    }

    private static void PrintPlan(StartPlan plan, List<string> pending, ClusterLayout layout, TextWriter output)
    {
        void Line(string part, string text) => output.WriteLine($"{part,-10} {VisibleText.Line(text)}");
        if (!Directory.Exists(layout.Etcd) && layout.Record.Read() is { HasRun: true, Pending: null })
        {
            throw new UpException($"{layout.Etcd} has lost its store", "the same command without --dry-run shows the way back");
        }

        Line("folder", layout.DataDir + (Directory.Exists(layout.Etcd) ? "" : ", for a new cluster"));
        Line("node", $"{(plan.Node == NodeKind.Host ? "this machine" : $"{plan.Node}".ToLowerInvariant())}, because {plan.Why}");
        if (plan is { Node: NodeKind.Simulated, Obstacle.Next: var next })
        {
            Line("", "for real containers: " + next);
        }

        Line("privilege", plan.Privilege switch
        {
            Privilege.Root => "root",
            Privilege.User => "this user's",
            _ => "this user's, as root of a user namespace",
        });
        pending.ForEach(change => Line("first", change + "; if that fails, no container can run"));
        foreach ((int index, ProcessRole role) in plan.Roles.Index())
        {
            Line($"process {index + 1}", role switch
            {
                ProcessRole.Launcher => "starts the next one in the background, and returns when the node is Ready",
                ProcessRole.NamespaceEntry => "enters the user namespace",
                ProcessRole.NodeSupervisor => "boots the isolated node, holds the folder's lock and relays the ports",
                _ => "runs the cluster's components",
            });
        }

        output.WriteLine("dry run: nothing was changed, and no port was tried" + (InstanceLock.Holder(layout) is null ? ""
            : $"; the cluster runs, so a start needs kapell down {NamedCluster.FlagOf(layout)} first"));
    }

    private static async Task<int> ServeAsync(UpOptions options, StartPlan plan, string pods, TimeProvider time, TextWriter output)
    {
        Check.That(plan.Role == ProcessRole.Server);
        ClusterLayout layout = new(options.Cluster.DataDir);
        NamedCluster? named = options.Named;
        if (plan is { Node: NodeKind.Simulated, Obstacle.Next: var next })
        {
            output.WriteLine($"the node is simulated, because {plan.Why}: pods are scheduled and seem to run, but no container starts\n"
                + $"  for real containers: {next.Replace("run: ", "", StringComparison.Ordinal)}");
        }

        if (Platform.IsLinux && DualStack.HasIpv6(pods) && plan.IsReal)
        {
            // Check the kernel before the store is founded, which fixes the cluster's families.
            await NodePackages.EnsureAsync(options.Install, withKubectl: true, output, CancellationToken.None);
            await Ipv6Forwarding.OfMachine.CheckAsync(CancellationToken.None);
        }

        string[] usual = ["--node-name=" + NodeFlags.MachineName, "--node-interface=" + ServiceRange.DefaultInterface(), "--node=real"];
        output.Write(options.Settings.File.Length > 0 ? $"settings from {options.Settings.File}\n"
            : ConfigFile.Exists(ConfigFile.Usual) ? $"{ConfigFile.Usual} is not read for this start; --config would name it\n" : "");
        if (options.TakenOver.Except(usual).Where(flag => named is null || !flag.EndsWith('=')).ToArray() is [_, ..] notable)
        {
            output.WriteLine($"as at the last start: {VisibleText.Line(string.Join(' ', notable))}");
        }

        (string services, string fault) = ServiceRange.Choose(layout, options.Cluster.ServiceCidr, ServiceRange.Networks(), pods);
        output.Write(fault.Length > 0 ? fault + "\n" : "");
        ClusterOptions cluster = options.Cluster with
        {
            ServiceCidr = services,
            ShareKubeconfig = plan.IsInNode ? null : Sharing(options, time, output),
        };
        List<IStartExtension> extensions = named is null ? [] : [new SavedStates(named, time)];
        if (!plan.IsReal || !Platform.IsLinux)
        {
            SimulatedMachine machine = new(cluster, time);
            ClusterHost host = new(machine.Options, machine, time, output) { Extensions = extensions };
            return await RunAsync("up", host, plan, layout, time, output);
        }

        if (named is not null && plan.Node == NodeKind.Host)
        {
            output.WriteLine($"{named.NodeName(0)} is not isolated, because {plan.Why}"
                + ": its pods' hostPort, hostNetwork and hostPath use this machine");
        }

        await using LocalRegistry registry = new(new ClusterImages(layout, time).Nodes);
        await using NamedStart? start = named is null ? null : new(named, plan, options.Development.Topology, cluster, pods, time);
        extensions.AddRange(start is null ? [registry] : [registry, start]);
        cluster = start?.Options ?? cluster;
        MachineNode node = new(cluster, options.Runtime, options.Install, time, output) { WantsKubectl = true };
        return await RunAsync("up", new ClusterHost(cluster, node, time, output) { Extensions = extensions }, plan, layout, time, output);
    }

    /// <summary>Chooses <see cref="ClusterOptions.ShareKubeconfig"/>. Only a start with <c>--name</c> switches kubectl's context.</summary>
    private static Func<CancellationToken, Task<string>>? Sharing(UpOptions options, TimeProvider time, TextWriter output)
    {
        ClusterLayout layout = new(options.Cluster.DataDir);
        MergedContexts contexts = new(layout, NamedCluster.ContextOf(layout), time, output);
        SudoKubeconfig? copy = options.Named is null ? SudoKubeconfig.OfCaller(options.Cluster, output) : null;
        if (options.Named is null && copy is null && !contexts.Exist)
        {
            return null;
        }

        string? merged = options.Settings.Values.Any(static s => s.Name == "name") ? null : layout.Kubeconfig;
        return async stopping =>
        {
            await contexts.RenewAsync(options.Cluster.SecurePort, stopping);
            merged ??= await contexts.TryMergeAsync(options.Cluster.SecurePort, stopping);
            return copy is null ? merged : await copy.ShareAsync(stopping);
        };
    }

    /// <summary>The checks before a start changes anything.</summary>
    /// <exception cref="FlagException">A flag for a component is refused.</exception>
    public static async Task CheckStartAsync(ClusterOptions options, StartSettings settings, TimeProvider time)
    {
        NodePath.RefuseIfMovedWhileRunning(new ClusterLayout(options.DataDir));
        try
        {
            bool setsServices = settings.Values.Any(static s => s.Name == "service-cidr"); // the options of a join have only a default
            FixedRanges.Check(setsServices ? options : options with { ServiceCidr = "" });

            await ComponentCheck.RunAsync(options, time);
        }
        catch (FlagException e)
        {
            throw settings.Located(e);
        }
    }

    /// <summary>Runs a machine until a signal stops it, or an upgrade replaces this process.</summary>
    public static async Task<int> RunAsync(string command, ClusterHost host, StartPlan plan, ClusterLayout layout, TimeProvider time,
        TextWriter output)
    {
        ServiceManager manager = ServiceManager.Take();
        host.CheckSettings = () => ConfigCommand.FaultOfNextStartAsync(layout, TimeProvider.System);
        await using (host)
        {
            using ServiceWatchdog? watchdog = ServiceWatchdog.Arm(manager, time, output);
            await Foreground.RunAsync(async stopping =>
            {
                // A server that waits for its peers must not hold up the machine's boot.
                Task starting = host.StartAsync(stopping);
                while (!starting.IsCompleted && !Detached.IsWaiting(layout, Environment.ProcessId))
                {
                    await starting.WaitAsync(TimeSpan.FromSeconds(1), CancellationToken.None)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }

                _ = starting.IsCompleted ? null : manager.Ready("waits; kapell status says for what"); // the next call reports a failure
                await starting;
                output.Write(manager.Ready("ready") is { } fault ? fault + "\n" : "");
                await host.WaitAsync(stopping);
            });
        }

        if (host.NextProgram is { } next && Platform.IsLinux)
        {
            return plan.IsInNode ? ProgramExchange.Request(layout, next) : await ProgramExchange.RunAsync(layout, next, output);
        }

        output.WriteLine(plan.IsReal
            ? $"stopping; containers go on and are taken over by the next kapell {command} (kapell down stops them too)" : "stopping");
        return 0;
    }
}
