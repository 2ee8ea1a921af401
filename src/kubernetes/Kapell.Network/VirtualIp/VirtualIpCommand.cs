using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Component;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.VirtualIp;

/// <summary><c>kapell virtual-ip</c>: a floating IP address that one of the servers holds, for clients outside the cluster.</summary>
public static class VirtualIpCommand
{
    /// <summary>
    /// Competes for the address until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.
    /// </summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(null, args, time, seed, logs, output, stopping);

    /// <param name="lone">See <see cref="VirtualIpHolder.Lone"/>.</param>
    internal static async Task<int> RunAsync((KeptAddress, Func<bool>)? lone,
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell virtual-ip",
            "Holds an IP address for clients outside the cluster. It runs on each server, and the one with the lease "
                + "kube-system/kapell-virtual-ip has the address.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server of this machine.");
        FlagValue<string> address = flags.String("address", "",
            "The virtual IP: an unused address in a subnet of this machine.");
        FlagValue<string> identity = flags.String("identity", "", "The name of this server in the lease.");
        flags.Examples.Add("kapell virtual-ip --kubeconfig=/etc/kubernetes/admin.conf --address=192.0.2.100 --identity=server1");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0 || identity.Value.Length == 0 || !IPAddress.TryParse(address.Value, out IPAddress? ip))
            {
                throw new FlagException("--kubeconfig, --identity and --address, an IP address, are needed");
            }

            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-virtual-ip"), time, logs);
            ILogger log = logs.CreateLogger("Kapell.Network.VirtualIp");
            VirtualIpHolder held = new(ip, time, log) { Lone = lone };
            Prng random = new(seed);
            LeaderElectionOptions lease = VirtualIpHolder.Lease with { Identity = identity.Value };
            await ComponentCommand.RunPartsAsync(stopping, held.ReleaseWhenJoinedAsync, async ending =>
            {
                while (!ending.IsCancellationRequested)
                {
                    await new LeaderElector(client, lease, time, random, log).RunAsync(held.HoldAsync, ending);
                }
            });
        });
    }
}
