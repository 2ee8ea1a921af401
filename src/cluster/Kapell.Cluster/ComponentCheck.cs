using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Cluster;

/// <summary>Checks the user's flags for components before anything starts.</summary>
internal static class ComponentCheck
{
    /// <summary>A /24 without its network, gateway and broadcast addresses.</summary>
    private const int PodAddresses = 253;

    /// <exception cref="FlagException">A flag is kapell's own, or the component refuses it.</exception>
    public static async Task RunAsync(ClusterOptions options, TimeProvider time)
    {
        new VolumesLink(new ClusterLayout(options.DataDir), options.LocalVolumesDir).Check();

        // A plan with every component enabled, so that it also contains the flags that are set only with other settings.
        ComponentPlan plan = new(
            options with { ComponentFlags = [], Disabled = [], MetricsAddress = "127.0.0.1", ServiceCidr = "10.96.0.0/12" },
            new ClusterLayout(options.DataDir), "127.0.0.1", "10.244.0.0/16", "10.244.0.0/24")
        { BalancerPort = 1 };
        foreach (IGrouping<string, ComponentFlag> own in options.ComponentFlags.GroupBy(static f => f.Part))
        {
            IReadOnlyList<string> planned = own.Key switch
            {
                "etcd" => plan.Etcd(),
                "apiserver" => plan.ApiServer(),
                "controller-manager" => plan.ControllerManager(),
                "scheduler" => plan.Scheduler(),
                "kubelet" => plan.Kubelet(new LocalNode(options.NodeName, options.KubeletPort, Components.Kubelet, [])),
                _ => plan.Proxy(),
            };
            foreach (ComponentFlag flag in own)
            {
                if ((OwnedFlags.WhyRefused(flag, planned) ?? WhyUseless(flag, options)) is { } why)
                {
                    throw new FlagException($"--{own.Key}-arg {flag.Name} is refused: {why}");
                }
            }

            // A component parses the flags before --help, and starts nothing.
            await using StringWriter said = new();
            if (await Components.Find(own.Key)!([.. own.Select(static f => $"{f}"), "--help"], time, 0, NullLoggerFactory.Instance,
                said, CancellationToken.None) != 0)
            {
                throw new FlagException($"--{own.Key}-arg: {said.ToString().Trim()}");
            }
        }

        new ControlPlaneCheck(options).Run();
    }

    private static string? WhyUseless(ComponentFlag flag, ClusterOptions options) =>
        flag.Part == "proxy" && !options.Runs("proxy") ? "the proxy is disabled"
        : flag.Part == "kubelet" && !Platform.IsLinux ? "a kubelet needs Linux"
        : flag.Name == "max-pods" && options.Runs("cni") && long.TryParse(flag.Value, out long pods) && pods > PodAddresses
            ? $"a node has {PodAddresses} addresses for pods" : null;
}
