using System.Text.Json;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Computes a pod's resolver settings from its dnsPolicy and dnsConfig.</summary>
/// <remarks>Kubernetes: pkg/kubelet/network/dns/dns.go GetPodDNS</remarks>
internal static class DnsSettings
{
    private const int ServersMax = 3;
    private const int SearchesMax = 32;
    private const int DomainCharsMax = 253;
    private const int SearchLineCharsMax = 2048;

    /// <param name="warn">Gets a message for each list that was cut to the resolver's limits.</param>
    public static DNSConfig For(Pod pod, KubeletOptions options, string hostResolvConf, Action<string> warn)
    {
        DNSConfig inherited = OfPolicy(pod, options, ParseResolvConf(hostResolvConf));
        JsonElement own = pod.Spec.Get("dnsConfig");
        IEnumerable<string> ownOptions = own.Items("options")
            .Select(static o => o.Text("value") is { Length: > 0 } value ? $"{o.Text("name")}:{value}" : o.Text("name"));
        return new DNSConfig
        {
            Servers = { LimitServers([.. inherited.Servers.Union(Strings(own, "nameservers"))], warn) },
            Searches = { LimitSearches([.. inherited.Searches.Union(Strings(own, "searches"))], warn) },

            // The last option of each name wins.
            Options = { inherited.Options.Concat(ownOptions).Reverse().DistinctBy(static o => o.Split(':')[0]).Reverse() },
        };
    }

    private static DNSConfig OfPolicy(Pod pod, KubeletOptions options, DNSConfig host)
    {
        string policy = pod.Spec.Text("dnsPolicy") is { Length: > 0 } text ? text : "ClusterFirst";
        if (policy == "None")
        {
            return new DNSConfig();
        }

        bool cluster = policy == "ClusterFirstWithHostNet" || (policy == "ClusterFirst" && !pod.HostNetwork);
        if (cluster && options.ClusterDns.Count > 0)
        {
            string domain = options.ClusterDomain;
            string[] searches = domain.Length == 0 ? [] : [$"{pod.Namespace}.svc.{domain}", $"svc.{domain}", domain];
            return new DNSConfig { Servers = { options.ClusterDns }, Searches = { searches, host.Searches }, Options = { "ndots:5" } };
        }

        if (options.ResolvConf.Length > 0)
        {
            return host;
        }

        // An empty --resolv-conf means that pods inherit nothing, but for empty settings the runtime would copy the host's file.
        IEnumerable<string> loopback = options.NodeIps.Select(static ip => ip.Contains(':') ? "::1" : "127.0.0.1");
        return new DNSConfig { Servers = { loopback.DefaultIfEmpty("127.0.0.1") }, Searches = { "." } };
    }

    private static DNSConfig ParseResolvConf(string text)
    {
        DNSConfig config = new();
        foreach (string line in text.Split('\n'))
        {
            string[] words = line.Split([' ', '\t', '\r'], StringSplitOptions.RemoveEmptyEntries);
            switch (words)
            {
                case ["nameserver", string server, ..]:
                    config.Servers.Add(server);
                    break;
                case ["search", .. string[] searches]:
                    config.Searches.Clear();
                    config.Searches.AddRange(searches.Select(static s => s.TrimEnd('.')).Where(static s => s.Length > 0));
                    break;
                case ["options", .. string[] options]:
                    config.Options.AddRange(options);
                    break;
            }
        }

        return config;
    }

    private static string[] LimitServers(string[] servers, Action<string> warn)
    {
        string[] kept = [.. servers.Take(ServersMax)];
        if (kept.Length < servers.Length)
        {
            warn("Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: "
                + string.Join(' ', kept));
        }

        return kept;
    }

    private static string[] LimitSearches(string[] searches, Action<string> warn)
    {
        string[] kept = [.. searches.Take(SearchesMax).Where(static s => s.Length <= DomainCharsMax)];
        while (string.Join(' ', kept).Length > SearchLineCharsMax)
        {
            kept = kept[..^1];
        }

        if (kept.Length < searches.Length)
        {
            warn("Search Line limits were exceeded, some search paths have been omitted, the applied search line is: "
                + string.Join(' ', kept));
        }

        return kept;
    }

    private static IEnumerable<string> Strings(JsonElement e, string name) =>
        e.Items(name).Where(v => v.ValueKind == JsonValueKind.String).Select(v => v.GetString()!);
}
