namespace Kapell.Cluster;

/// <summary>The entry points of all components.</summary>
internal static class Components
{
    public static ComponentMain Etcd { get; } = Kapell.Etcd.Server.EtcdCommand.RunAsync;

    public static ComponentMain ApiServer { get; } = Kapell.ApiServer.ApiServerCommand.RunAsync;

    public static ComponentMain ControllerManager { get; } = Kapell.Controllers.ControllerManagerCommand.RunAsync;

    public static ComponentMain Scheduler { get; } = Kapell.Scheduler.SchedulerCommand.RunAsync;

    public static ComponentMain Autoscaler { get; } = Kapell.Autoscaler.AutoscalerCommand.RunAsync;

    public static ComponentMain Kubelet { get; } = Kapell.Kubelet.KubeletCommand.RunAsync;

    public static ComponentMain Proxy { get; } = Kapell.Network.Proxy.ProxyCommand.RunAsync;

    public static ComponentMain ApiServerBalancer { get; } = Kapell.Network.ApiServers.BalancerCommand.RunAsync;

    public static ComponentMain Tunnel { get; } = Kapell.Network.ApiServers.TunnelCommand.RunAsync;

    public static ComponentMain Routes { get; } = Kapell.Network.Routes.RoutesCommand.RunAsync;

    public static ComponentMain Dns { get; } = Kapell.Network.Dns.DnsCommand.RunAsync;

    public static ComponentMain Ingress { get; } = Kapell.Network.Ingress.IngressCommand.RunAsync;

    public static ComponentMain LoadBalancer { get; } = Kapell.Network.LoadBalancer.LoadBalancerCommand.RunAsync;

    public static ComponentMain VirtualIp { get; } = Kapell.Network.VirtualIp.VirtualIpCommand.RunAsync;

    public static ComponentMain LocalPath { get; } = Kapell.Kubelet.LocalPath.LocalPathCommand.RunAsync;

    public static ComponentMain SimulatedNodes { get; } = Kapell.Kubelet.Simulation.Fleet.SimulatedNodesCommand.RunAsync;

    public static ComponentMain Story { get; } = Kapell.Story.StoryCommand.RunAsync;

    public static ComponentMain Hosting { get; } = Kapell.Hosting.HostingCommand.RunAsync;

    public static ComponentMain Consul(bool awaitsPeers, Action<string>? rivalSeen, Action<bool, string?>? quorumSeen) =>
        (args, time, seed, logs, output, stopping) => Kapell.Consul.Hosting.ConsulCommand.RunInClusterAsync(args,
            new() { AwaitsPeers = awaitsPeers, RivalSeen = rivalSeen, QuorumSeen = quorumSeen }, time, seed, logs, output, stopping);

    /// <summary>Finds a component by its subcommand or its upstream program name; null for other names.</summary>
    public static ComponentMain? Find(string name) => name switch
    {
        "etcd" => Etcd,
        "apiserver" or "kube-apiserver" => ApiServer,
        "controller-manager" or "kube-controller-manager" => ControllerManager,
        "scheduler" or "kube-scheduler" => Scheduler,
        "cluster-autoscaler" => Autoscaler,
        "kubelet" => Kubelet,
        "proxy" or "kube-proxy" => Proxy,
        "apiserver-balancer" => ApiServerBalancer,
        "tunnel" => Tunnel,
        "routes" => Routes,
        "dns" or "coredns" => Dns,
        "loadbalancer" => LoadBalancer,
        "virtual-ip" => VirtualIp,
        "ingress" => Ingress,
        "local-path" => LocalPath,
        "simulated-nodes" => SimulatedNodes,
        "hosting" => Hosting,
        "story" => Story,
        _ => null,
    };
}
