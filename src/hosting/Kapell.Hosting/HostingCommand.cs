using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Component;
using Kapell.Component.Settings;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary><c>kapell hosting</c>: the manager of hosted clusters, which is their controller and their router.</summary>
internal static class HostingCommand
{
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(null, args, time, seed, logs, output, stopping);

    /// <param name="router">See <see cref="HostingService.Router"/>.</param>
    public static async Task<int> RunAsync(ITrafficProcess? router,
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell hosting",
            "Runs each object of the kind Cluster as a pod, and routes connections to it. kapell cluster manifest installs it as a pod.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Kubeconfig of the managing cluster; in a pod, the service account.");
        FlagValue<string> address = flags.String("address", "", "Where clients and nodes reach the router, HOST:PORT.");
        FlagValue<string> domain = flags.String("domain", "", "A DNS domain whose wildcard record leads to that address.");
        FlagValue<int> port = flags.Int("port", HostingSettings.Port, "The port to listen on.");
        FlagValue<string> image = flags.String("image", "",
            "The image of kapell images build --node, NAME:TAG; the tag is the default version.");
        FlagValue<string> images = flags.String("node-images", "", "A folder of image archives on the machines, for nodes that are pods.");
        FlagValue<bool> offline = flags.Bool("offline", false, "Nodes that are pods pull only from that folder.");
        FlagValue<string> identity = flags.String("leader-elect-identity", $"{Environment.MachineName}_{seed:x16}",
            "This manager's name in the Lease kube-system/kapell-hosting. All route; only the leader manages.");
        flags.Examples.Add("kapell hosting --kubeconfig=admin.conf --address=192.0.2.10:7443 --image=localhost/kapell-node:0.1.0");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            HostingSettings settings = Read(address.Value, image.Value, domain.Value) with
            {
                NodeImages = images.Value,
                Offline = offline.Value,
            };
            RestConfig config = kubeconfig.Value.Length > 0 ? Kubeconfig.LoadRestConfig(kubeconfig.Value) : InCluster.Load();
            using KubeClient client = new(config.WithUserAgent("kapell-hosting"), time, logs);
            LeaderElectionOptions election = new() { Name = HostingSettings.App, Identity = identity.Value };
            Prng random = new(seed);
            ILogger log = logs.CreateLogger("Kapell.Client.Election");
            await new HostingService(client, settings, time, logs) { Router = router }.RunAsync(
                () => ClusterRouter.Listen(ClusterRouter.AllAddresses, port.Value),
                (manage, running) => new LeaderElector(client, election, time, random.Split(), log).RunAsync(manage, running),
                stopping);
        });
    }

    /// <exception cref="FlagException">The address, the image or the domain is malformed.</exception>
    public static HostingSettings Read(string address, string image, string domain = "")
    {
        if (!Uri.TryCreate("https://" + address, UriKind.Absolute, out Uri? url) || $"{url.Host}:{url.Port}" != address)
        {
            throw new FlagException($"the router's address \"{address}\" is not HOST:PORT in lower case, such as 192.0.2.10:7443");
        }

        int colon = image.LastIndexOf(':');
        if (colon <= Math.Max(0, image.LastIndexOf('/')) || colon == image.Length - 1 || image.Contains('@'))
        {
            throw new FlagException($"the image \"{image}\" is not NAME:TAG; kapell images build --node makes one");
        }

        if (domain.Length > 0 && Names.IsDns1123Subdomain(domain).Count > 0)
        {
            throw new FlagException($"the domain \"{domain}\" is not a DNS name in lower case, such as clusters.example.com");
        }

        return new HostingSettings("https://" + address, image[..colon], image[(colon + 1)..]) { Domain = domain };
    }
}
