using System.Globalization;
using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Network.ApiServers;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary><c>kapell ingress</c>: an HTTP and HTTPS reverse proxy for Ingresses of class <c>kapell</c>, and for Gateways.</summary>
public static class IngressCommand
{
    /// <summary>Runs the proxy until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(null, args, time, seed, logs, output, stopping);

    internal static async Task<int> RunAsync(IngressTunnel? tunnel,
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
            using IngressCertificates certificates = new(time);
            EventRecorder events = new(client, "kapell-ingress", Environment.MachineName, time, log);
            using BackendClients clients = new(informers.For(Resources.Services).Get, time) { Tunnel = tunnel };
            using IngressGate gate = new(tunnel?.HttpsPort ?? https.Value, clients, time);
            IngressController? controller = null;
            using IngressForwarder forwarder = new(clients, gate, () => controller!.Table, time);
            TlsRouter router = new(() => controller!.Table, certificates, time) { Tunnel = tunnel };
            controller = new(client, informers, events, certificates, node.Value, shared.Value, time, log)
            {
                Ports = new GatewayPorts(http.Value, https.Value, client.Config.Server.Port)
                {
                    Reserved = [.. reserved.Value.Select(static p => int.Parse(p, CultureInfo.InvariantCulture))],
                },
                MoreClasses = new IngressClasses(classes.Value),
                Tunnel = tunnel,
                HasLoadBalancer = balancer.Value,
                NewPort = (number, isTls) =>
                    new(new IPEndPoint(address, number), isTls ? certificates : null, PlainClient.Before(forwarder.HandleAsync), time)
                    {
                        Router = router,
                        Clients = clients,
                        Proxies = new TrustedProxies(proxies.Value),
                    },
            };
            await ComponentCommand.RunPartsAsync(stopping, informers.RunAsync, events.RunAsync, controller.RunAsync);
        });
    }
}
