using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;

namespace Kapell.Cluster;

/// <summary>Issues and renews the certificates of a running cluster, and writes the kubeconfigs that embed them.</summary>
internal sealed class ClusterCertificates(ClusterOptions options, ClusterLayout layout, string nodeAddress, IReadOnlyList<string> moreNodes,
    TimeProvider time)
{
    private readonly ClusterPki _pki = new(layout, time, options.Durable)
    {
        VirtualIp = options.VirtualIp,
        MoreNames = options.TlsNames,
        IsHosted = options.IsHosted,
    };
    private readonly string _server = $"https://127.0.0.1:{options.SecurePort}";

    /// <returns>The names of the certificates and keys that were issued; renewals have their reason in parentheses.</returns>
    public IReadOnlyList<string> Ensure()
    {
        IReadOnlyList<string> made = _pki.Ensure(options.NodeName, nodeAddress, Cidr.Address(options.ServiceCidr, 1), moreNodes);
        Write(layout.Kubeconfig, "kubernetes-admin", "admin");
        options.KubeconfigAccess?.Apply(layout.Kubeconfig);
        Write(layout.ConfFile("scheduler.kubeconfig"), "system:kube-scheduler", "scheduler");
        Write(layout.ConfFile("controller-manager.kubeconfig"), "system:kube-controller-manager", "controller-manager");
        Write(layout.ConfFile("simulated-nodes.kubeconfig"), ClusterUsers.SimulatedNodes, "simulated-nodes");
        Write(layout.ConfFile("cluster-autoscaler.kubeconfig"), ClusterUsers.Autoscaler, "cluster-autoscaler");
        if (options.IsHosted)
        {
            return made;
        }

        Write(layout.ConfFile("kubelet.kubeconfig"), "system:node:" + options.NodeName, "kubelet-client");
        foreach (string other in moreNodes)
        {
            Write(layout.ConfFile($"kubelet-{other}.kubeconfig"), "system:node:" + other, "kubelet-client-" + other);
        }

        Write(layout.ConfFile("proxy.kubeconfig"), "system:kube-proxy", "proxy");
        Write(layout.ConfFile("dns.kubeconfig"), ClusterUsers.Dns, "dns");
        Write(layout.ConfFile("ingress.kubeconfig"), ClusterUsers.Ingress, "ingress");
        Write(layout.ConfFile("loadbalancer.kubeconfig"), ClusterUsers.LoadBalancer, "loadbalancer");
        Write(layout.ConfFile("local-path.kubeconfig"), ClusterUsers.LocalPath, "local-path");
        Write(layout.ConfFile("story.kubeconfig"), ClusterUsers.Story, "story");
        if (options.HostingImage.Length > 0)
        {
            PrivateFile.Write(layout.ConfFile("hosting.kubeconfig"), Encoding.UTF8.GetBytes(KubeconfigOf(ClusterUsers.Hosting, [])));
        }

        return made;
    }

    /// <summary>Issues a client certificate for any user and groups, and returns a kubeconfig with it.</summary>
    public string KubeconfigOf(string user, IReadOnlyList<string> groups) => _pki.KubeconfigOf(user, groups, _server);

    private void Write(string path, string user, string certificate) =>
        PrivateFile.Write(path, Encoding.UTF8.GetBytes(_pki.Kubeconfig(user, certificate, _server)), options.Durable && !options.IsHosted);
}
