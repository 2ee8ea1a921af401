using System.Globalization;
using System.Net;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Network.ApiServers;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Routing;
using Kapell.Traffic.Serving;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary><c>kapell ingress</c>: an HTTP and HTTPS reverse proxy for Ingresses of class <c>kapell</c>, and for Gateways.</summary>
public static class IngressCommand
{
    private const long TableBytesMax = 256 << 20;

    /// <summary>Runs the proxy until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(null, null, args, time, seed, logs, output, stopping);

    /// <param name="process">The process that serves; null for this one.</param>
    internal static async Task<int> RunAsync(IngressTunnel? tunnel, ITrafficProcess? process,
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell ingress", "Forwards HTTP and HTTPS to services by the rules of ingresses.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        FlagValue<string> bind = flags.String("bind-address", "0.0.0.0", "The address to listen on.");
        FlagValue<string> node = flags.String("node-ip", "",
            "The address to publish in the status of ingresses, or one of each IP family.");
        FlagValue<int> http = flags.Int("http-port", 80, "Port for HTTP; 0 for none.");
        FlagValue<int> https = flags.Int("https-port", 443, "Port for HTTPS; 0 for none.");
        FlagValue<bool> shared = flags.Bool("beside-other-servers", false,
            "This command runs on every API server's machine, and ingresses show the addresses of all live servers.");
        FlagValue<IReadOnlyList<string>> reserved = flags.List("reserved-ports", [],
            "Ports of this machine that Gateways must not use, beside the cluster's default ones.",
            static p => ushort.TryParse(p, CultureInfo.InvariantCulture, out _) ? null : $"{p} is not a port");
        FlagValue<bool> balancer = flags.Bool("beside-load-balancer", true,
            "Services of type LoadBalancer get the same address, so a Gateway cannot use the port of an older one.");
        FlagValue<IReadOnlyList<string>> classes = flags.List("ingress-class", [], IngressClasses.Help, IngressClasses.FaultOf);
        FlagValue<IReadOnlyList<string>> proxies = flags.List("trusted-proxies", [], TrustedProxies.Help, TrustedProxies.FaultOf);
        FlagValue<IReadOnlyList<string>> ranges = flags.List("cluster-ranges", [],
            "The CIDRs of pods and Services. An ExternalName reaches them only by a Service's name.", TrustedProxies.FaultOf);
        FlagValue<string> nodeName = flags.String("node-name", "", "This machine's node, for the Service kube-system/kapell-ingress.");
        FlagValue<bool> accessLog = flags.Bool("access-log", false, "Print a line of JSON for each request.");
        IngressFlags common = new(flags, "", usualMetricsAddress: "");
        flags.Examples.Add("kapell ingress --kubeconfig=/etc/kubernetes/ingress.conf --node-ip=192.0.2.10");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0 || !IPAddress.TryParse(bind.Value, out IPAddress? address)
                || SharedAddresses.Parse(node.Value) is null)
            {
                throw new FlagException(
                    "--kubeconfig, --bind-address and --node-ip are needed: the API server to work for, and where to listen");
            }

            ILogger log = logs.CreateLogger("Kapell.Network.Ingress");
            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-ingress"), time, logs);
            InformerFactory informers = new(client, time, new Prng(seed), logs);
            EventRecorder events = new(client, "kapell-ingress", Environment.MachineName, time, log);

            // Half of the memory is for connections, and a quarter for the table. A larger table would take too long to rebuild.
            long available = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / (tunnel is null ? 1 : 2);
            long memory = process?.MemoryBytes ?? common.ReadMemoryBytes() ?? Math.Min(available, IngressFlags.UsualMemoryBytes);
            long tableBytes = common.ReadMemoryBytes() is null ? Math.Min(memory / 4, TableBytesMax) : memory / 4;
            await using IngressServer? server = process is not null ? null : new(TrafficBudget.Of(memory / 2), tunnel, time, log)
            {
                AccessLog = accessLog.Value ? new AccessLog(lines => output.Write(Encoding.UTF8.GetString(lines)), time) : null,
            };
            string? name = nodeName.Value.Length > 0 ? nodeName.Value : null;
            IngressController controller = new(client, informers, events, node.Value, name, shared.Value, time, log)
            {
                Settings = new IngressSettings
                {
                    Addresses = common.Addresses.Count > 0 ? common.Addresses : [address.ToString()],
                    HttpPort = http.Value,
                    HttpsPort = https.Value,
                    ApiServerPort = client.Config.Server.Port,
                    ReservedPorts = [.. reserved.Value.Select(static p => int.Parse(p, CultureInfo.InvariantCulture))],
                    Classes = classes.Value,
                    TrustedProxies = proxies.Value,
                    ClusterRanges = ranges.Value,
                    MetricsAddress = common.ReadMetricsAddress(),
                },
                Planner = new RoutePlanner(tableBytes, server?.Certificates ?? new IngressCertificates(time), time),
                Outlet = server is null ? new ProcessOutlet(process!) : new LocalOutlet(server),
                Published = common.Published,
                OnlyAddresses = common.Addresses.Any(static a => a is "0.0.0.0" or "::") ? [] : common.Addresses,
                Tunnel = tunnel,
                HasLoadBalancer = balancer.Value,
            };
            await ComponentCommand.RunPartsAsync(stopping, informers.RunAsync, events.RunAsync, controller.RunAsync);
        });
    }
}
