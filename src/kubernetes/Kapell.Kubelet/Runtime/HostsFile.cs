using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Builds the /etc/hosts file that a pod's containers share.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kubelet_pods.go managedHostsFileContent</remarks>
internal static class HostsFile
{
    public static string For(Pod pod, IReadOnlyList<string> podIps, KubeletOptions options)
    {
        StringBuilder text = new();
        if (pod.HostNetwork)
        {
            text.Append("# Kubernetes-managed hosts file (host network).\n")
                .Append(File.Exists("/etc/hosts") ? File.ReadAllText("/etc/hosts") : "");
        }
        else
        {
            text.Append("# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n");
            text.Append("fe00::0\tip6-localnet\nfe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n");
            string fqdn = Hostnames.Full(pod, options);
            foreach (string ip in podIps)
            {
                text.Append(ip).Append('\t').Append(fqdn.Length > 0 ? fqdn + "\t" : "").Append(Hostnames.Short(pod)).Append('\n');
            }
        }

        JsonElement[] aliases = [.. pod.Spec.Items("hostAliases")];
        if (aliases.Length > 0)
        {
            text.Append("\n# Entries added by HostAliases.\n");
            foreach (JsonElement alias in aliases)
            {
                text.Append(alias.Text("ip")).Append('\t').AppendJoin('\t', alias.Items("hostnames").Select(h => h.GetString()))
                    .Append('\n');
            }
        }

        return text.ToString();
    }
}
