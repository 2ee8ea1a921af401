using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Component;
using Kapell.Component.Settings;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary><c>kapell hosting</c>: the manager of hosted clusters, which is their controller and their router.</summary>
internal static class HostingCommand
{
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell hosting",
            "Runs each object of the kind Cluster as a pod, and routes connections to it. kapell cluster manifest installs it as a pod.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Kubeconfig of the managing cluster; in a pod, the service account.");
        FlagValue<string> address = flags.String("address", "", "Where clients and nodes reach the router, HOST:PORT.");
        FlagValue<int> port = flags.Int("port", HostingManifest.Port, "The port to listen on.");
        FlagValue<string> image = flags.String("image", "",
            "The image of kapell images build --node, NAME:TAG; the tag is the default version.");
        FlagValue<string> images = flags.String("node-images", "", "A folder of image archives on the machines, for nodes that are pods.");
        FlagValue<bool> offline = flags.Bool("offline", false, "Nodes that are pods pull only from that folder.");
        FlagValue<string> identity = flags.String("leader-elect-identity", $"{Environment.MachineName}_{seed:x16}",
            "This manager's name in the Lease kube-system/kapell-hosting. Only the leader listens.");
        flags.Examples.Add("kapell hosting --kubeconfig=admin.conf --address=192.0.2.10:7443 --image=localhost/kapell-node:0.1.0");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            HostingSettings settings = Read(address.Value, image.Value) with { NodeImages = images.Value, Offline = offline.Value };
            RestConfig config = kubeconfig.Value.Length > 0 ? Kubeconfig.LoadRestConfig(kubeconfig.Value) : InCluster.Load();
            using KubeClient client = new(config.WithUserAgent("kapell-hosting"), time, logs);
            LeaderElectionOptions election = new() { Name = "kapell-hosting", Identity = identity.Value };
            bool isKept = await new LeaderElector(client, election, time, new Prng(seed),
                logs.CreateLogger("Kapell.Client.Election")).RunAsync(
                async leading =>
                {
                    using Socket listener = Listen(port.Value);
                    using HostingManager manager = new(client, settings, time, logs);
                    await manager.RunAsync((router, running) => router.RunAsync(listener, running), leading);
                }, stopping);
            if (!isKept)
            {
                throw new IOException("the Lease kube-system/kapell-hosting was lost");
            }
        });
    }

    /// <exception cref="FlagException">The address or the image is malformed.</exception>
    public static HostingSettings Read(string address, string image)
    {
        if (!Uri.TryCreate("https://" + address, UriKind.Absolute, out Uri? url) || $"{url.Host}:{url.Port}" != address)
        {
            throw new FlagException($"the router's address \"{address}\" is not HOST:PORT in lower case, such as 192.0.2.10:7443");
        }

        return image.LastIndexOf(':') is var colon && colon > Math.Max(0, image.LastIndexOf('/')) && colon < image.Length - 1
            && !image.Contains('@')
            ? new HostingSettings("https://" + address, image[..colon], image[(colon + 1)..])
            : throw new FlagException($"the image \"{image}\" is not NAME:TAG; kapell images build --node makes one");
    }

    private static Socket Listen(int port)
    {
        Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            listener.Bind(new IPEndPoint(listener.AddressFamily == AddressFamily.InterNetworkV6 ? IPAddress.IPv6Any : IPAddress.Any, port));
            listener.Listen(4096);
            return listener;
        }
        catch (Exception e) when (e is SocketException or ArgumentOutOfRangeException)
        {
            listener.Dispose();
            throw new IOException($"port {port} cannot be used: {e.Message}", e);
        }
    }
}
