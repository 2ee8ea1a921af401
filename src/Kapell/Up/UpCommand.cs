using Kapell.Base;
using Kapell.Cli.Node;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;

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

        if (Platform.IsLinux && !Environment.IsPrivilegedProcess)
        {
            throw new UpException("kapell up runs containers and needs root for that", CalledAs.Again("sudo", "up", args));
        }

        if (options.Detach)
        {
            if (!Platform.IsLinux)
            {
                throw new UpException("--detach needs Linux", "start it without, in a terminal of its own");
            }

            return await Detached.RunAsync("up", options.Cluster, args, time, output);
        }

        if (!Platform.IsLinux)
        {
            output.WriteLine("kapell up on Windows and macOS runs simulated nodes only: pods are scheduled and seem to run, but containers "
                + "need Linux");
        }

        string[] notable = [.. options.TakenOver.Where(f => f != "--node-name=" + NodeFlags.MachineName)];
        if (notable.Length > 0)
        {
            output.WriteLine($"as at the last start: {string.Join(' ', notable)}");
        }

        ClusterLayout layout = new(options.Cluster.DataDir);
        (string services, string fault) = ServiceRange.Choose(layout, options.Cluster.ServiceCidr, ServiceRange.Networks());
        output.Write(fault.Length > 0 ? fault + "\n" : "");
        ClusterOptions cluster = options.Cluster with { ServiceCidr = services };
        IClusterNodes nodes = Platform.IsLinux ? new MachineNode(cluster, options.Install, layout, time, output)
            : new SimulatedMachine(cluster);
        return await RunAsync("up", new ClusterHost(cluster, nodes, time, output), layout, output);
    }

    /// <summary>Runs a machine until a signal stops it, or an upgrade replaces this process.</summary>
    public static async Task<int> RunAsync(string command, ClusterHost host, ClusterLayout layout, TextWriter output)
    {
        await using (host)
        {
            await Foreground.RunAsync(async stopping =>
            {
                await host.StartAsync(stopping);
                await host.WaitAsync(stopping);
            });
        }

        if (host.NextProgram is { } next && Platform.IsLinux)
        {
            return ProgramExchange.Run(layout, next, output);
        }

        output.WriteLine(Platform.IsLinux
            ? $"stopping; containers go on and are taken over by the next kapell {command} (kapell down stops them too)" : "stopping");
        return 0;
    }
}
