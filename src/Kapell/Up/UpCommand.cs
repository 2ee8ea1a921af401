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
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell up</c>: runs a server in the foreground, or with <c>--detach</c> in the background.</summary>
internal static class UpCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        UpOptions? options = UpOptions.Parse(args, output);
        if (options is null)
        {
            return 0;
        }

        await NodeChoice.RefuseForeignAsync(new ClusterLayout(options.Cluster.DataDir));
        FixedRanges.ForgetUnused(new ClusterLayout(options.Cluster.DataDir));
        string pods = IpFamilies.Check(options.Cluster);
        await CheckStartAsync(options.Cluster, options.Settings, time);
        if (options.Detach)
        {
            if (!Platform.IsLinux)
            {
                throw new UpException("--detach needs Linux", "start it without, in a terminal of its own");
            }

            return await Detached.RunAsync("up", options.Cluster, args, time, output);
        }

        ClusterLayout layout = new(options.Cluster.DataDir);

        // Root's cluster is another one, in root's own folder, unless this folder has a real node already.
        string withSudo = CalledAs.Again("sudo", "up", options.Node == NodeChoice.Real || NodeChoice.HasRealNode(layout) ? args
            : options.Settings.File.Length > 0 ? ["--config", options.Settings.File] : []);
        NamedCluster? named = NamedCluster.In(layout);
        if (named is not null)
        {
            withSudo = $"create {named.Name} with sudo instead";
        }

        if (options.Cluster.HasNoNode && Platform.IsLinux && NodeChoice.HasRealNode(layout))
        {
            throw new UpException($"{layout.DataDir} has a real node, whose pods --no-node would abandon",
                "choose another folder with --data-dir");
        }

        if (layout.IsIsolated && options.FlagOfHost is { } ofHost)
        {
            throw new FlagException($"--{ofHost} is not for this cluster, whose node is isolated; "
                + "give the flag at a new cluster's first start");
        }

        (string Why, string Next)? simulated = await NodeChoice.ChooseAsync(options.Cluster.HasNoNode ? NodeChoice.Simulated : options.Node,
            layout, options.Install, withSudo, output, options.FlagOfHost);
        if (simulated is { } obstacle && options.Development.NeedsRealNode is { } flag)
        {
            throw new UpException($"--{flag} needs a real node, and this cluster would have none, because {obstacle.Why}", obstacle.Next);
        }

        if (simulated is (string why, string next) && !options.Cluster.HasNoNode)
        {
            if (options.Cluster.HostingImage.Length > 0)
            {
                throw new UpException($"hosted clusters need a real node, and this one would be simulated, because {why}", next);
            }

            if (DualStack.HasIpv6(pods))
            {
                throw new UpException($"IPv6 needs a real node, and this one would be simulated, because {why}", next);
            }

            output.WriteLine($"the node is simulated, because {why}: pods are scheduled and seem to run, but no container starts\n"
                + $"  for real containers: {next.Replace("run: ", "", StringComparison.Ordinal)}");
        }

        // A node that has run on the host stays there, with the files of its hostPath volumes.
        bool wantsIsolation = (named is not null || !ClusterLayout.IsRoot) && options.FlagOfHost is null
            && !NodeChoice.HasPlacedNode(layout);
        if (Platform.IsLinux && simulated is null && (layout.IsIsolated || wantsIsolation))
        {
            UserNamespace.Enter(new IsolatedNode(layout, time).ProcessId, ["up", .. args]);
            return await new IsolatedUp(options, pods, Sharing(options, named, time, output), time, output).RunAsync();
        }

        if (Platform.IsLinux && DualStack.HasIpv6(pods) && !options.Cluster.HasNoNode)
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
        ClusterOptions cluster = options.Cluster with { ServiceCidr = services, ShareKubeconfig = Sharing(options, named, time, output) };
        List<IStartExtension> extensions = named is null ? [] : [new SavedStates(named, time)];
        if (simulated is not null || !Platform.IsLinux)
        {
            SimulatedMachine machine = new(cluster, time);
            ClusterHost host = new(machine.Options, machine, time, output) { Extensions = extensions };
            return await RunAsync("up", host, layout, output);
        }

        if (named is not null && !layout.IsInNode)
        {
            output.WriteLine($"{named.NodeName(0)} is not isolated, because "
                + (options.FlagOfHost is { } needs ? $"of --{needs}" : "it has run on this machine itself")
                + ": its pods' hostPort, hostNetwork and hostPath use this machine");
        }

        await using LocalRegistry registry = new(new ClusterImages(layout, time).Nodes);
        await using NamedStart? start = named is null ? null : new(named, options.Development.Topology, cluster, pods, time);
        extensions.AddRange(start is null ? [registry] : [registry, start]);
        cluster = start?.Options ?? cluster;
        MachineNode node = new(cluster, options.Runtime, options.Install, time, output) { WantsKubectl = true };
        return await RunAsync("up", new ClusterHost(cluster, node, time, output) { Extensions = extensions }, layout, output);
    }

    /// <summary>Chooses <see cref="ClusterOptions.ShareKubeconfig"/>. Only a start with <c>--name</c> switches kubectl's context.</summary>
    private static Func<CancellationToken, Task<string>>? Sharing(UpOptions options, NamedCluster? named, TimeProvider time,
        TextWriter output)
    {
        ClusterLayout layout = new(options.Cluster.DataDir);
        MergedContexts contexts = new(layout, NamedCluster.ContextOf(layout), time, output);
        SudoKubeconfig? copy = named is null ? SudoKubeconfig.OfCaller(options.Cluster, output) : null;
        if (layout.IsInNode || (named is null && copy is null && !contexts.Exist))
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
    public static async Task<int> RunAsync(string command, ClusterHost host, ClusterLayout layout, TextWriter output)
    {
        ServiceManager manager = ServiceManager.Take();
        host.CheckSettings = () => ConfigCommand.FaultOfNextStartAsync(layout, TimeProvider.System);
        await using (host)
        {
            await Foreground.RunAsync(async stopping =>
            {
                // A server that waits for its peers must not hold up the machine's boot.
                Task starting = host.StartAsync(stopping);
                while (!starting.IsCompleted && !Detached.IsWaiting(layout, Environment.ProcessId))
                {
                    await starting.WaitAsync(TimeSpan.FromSeconds(1), CancellationToken.None)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }

                _ = starting.IsCompleted ? null : manager.Ready("waits for a majority of the servers"); // the next call reports a failure
                await starting;
                output.Write(manager.Ready("ready") is { } fault ? fault + "\n" : "");
                await host.WaitAsync(stopping);
            });
        }

        if (host.NextProgram is { } next && Platform.IsLinux)
        {
            return await ProgramExchange.RunAsync(layout, next, output);
        }

        output.WriteLine(Platform.IsLinux && NodeChoice.HasRealNode(layout)
            ? $"stopping; containers go on and are taken over by the next kapell {command} (kapell down stops them too)" : "stopping");
        return 0;
    }
}
