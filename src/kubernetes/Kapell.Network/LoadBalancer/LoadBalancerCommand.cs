using System.Globalization;
using System.Net;
using System.Net.NetworkInformation;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Network.ApiServers;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.LoadBalancer;

/// <summary><c>kapell loadbalancer</c>: gives services of type LoadBalancer this node's address.</summary>
public static class LoadBalancerCommand
{
    /// <summary>Runs the controller until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell loadbalancer", "Gives services of type LoadBalancer the address of this node.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        FlagValue<string> address = flags.String("node-ip", "", "The address that services get, or one of each IP family.");
        FlagValue<bool> shared = flags.Bool("beside-other-servers", false,
            "This command runs on every API server's machine, and services get the addresses of all live servers.");
        FlagValue<IReadOnlyList<string>> reserved = flags.List("reserved-ports", [],
            "For an address that only this cluster uses: a process that listens on all addresses keeps only these ports from services.",
            static p => ushort.TryParse(p, CultureInfo.InvariantCulture, out _) ? null : $"{p} is not a port");
        flags.Examples.Add("kapell loadbalancer --kubeconfig=/etc/kubernetes/loadbalancer.conf --node-ip=192.0.2.10");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0 || SharedAddresses.Parse(address.Value) is not { } node)
            {
                throw new FlagException("--kubeconfig and --node-ip are needed: the API server to work for, and the address to give");
            }

            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-loadbalancer"), time, logs);
            InformerFactory informers = new(client, time, new Prng(seed), logs);
            ILogger log = logs.CreateLogger("Kapell.Network.LoadBalancer");
            EventRecorder events = new(client, "kapell-loadbalancer", Environment.MachineName, time, log);
            int[] ports = [.. reserved.Value.Select(static p => int.Parse(p, CultureInfo.InvariantCulture))];
            NodeBalancer balancer = new(client, informers, events, string.Join<IPAddress>(',', node), shared.Value,
                () => Listening(node, ports), time, log);
            await ComponentCommand.RunPartsAsync(stopping, informers.RunAsync, events.RunAsync, balancer.RunAsync);
        });
    }

    /// <summary>
    /// The ports on which host processes listen at the node's address. A service on such a port would shadow the process.
    /// </summary>
    private static HashSet<(string Protocol, int Port)> Listening(IPAddress[] node, int[] reserved)
    {
        IPGlobalProperties machine = IPGlobalProperties.GetIPGlobalProperties();
        static bool IsWildcard(IPEndPoint p) => p.Address.Equals(IPAddress.Any) || p.Address.Equals(IPAddress.IPv6Any);
        bool IsHere(IPEndPoint p) => node.Contains(p.Address) || (IsWildcard(p) && (reserved.Length == 0 || reserved.Contains(p.Port)));
        return
        [
            .. machine.GetActiveTcpListeners().Where(IsHere).Select(static p => ("TCP", p.Port)),
            .. machine.GetActiveUdpListeners().Where(IsHere).Select(static p => ("UDP", p.Port)),
        ];
    }
}
