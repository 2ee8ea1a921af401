using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>Turns one service and its endpoint slices into its part of a node's ruleset. A pure function.</summary>
internal sealed class ServiceRules
{
    private const int AffinitySecondsDefault = 10800;
    private const string SourceRangesAnnotation = "service.beta.kubernetes.io/load-balancer-source-ranges";
    private const int EntriesMax = 200_000;

    // The kernel finds sets by a linear search, so thousands of them take seconds to load.
    private const int EntriesPerAffinitySet = 50;

    private readonly RuleBudget _budget = new(EntriesMax, $"its ports times its addresses times its endpoints need more than {EntriesMax} "
        + $"entries in a node's rules (with sessionAffinity, each endpoint counts {EntriesPerAffinitySet} times); split the Service");

    private readonly KubeObject _service;
    private readonly SlicePorts _slices;
    private readonly HashSet<string> _hairpins = [];
    private readonly NodeFacts _node;
    private readonly bool _masqueradeAll;
    private readonly List<Element> _elements = [];
    private readonly List<OwnChain> _chains = [];

    private ServiceRules(KubeObject service, IReadOnlyList<KubeObject> slices, NodeFacts node, bool masqueradeAll)
    {
        _service = service;
        // A slice with this label is for DNS only. Kubernetes: the EndpointSlice informer in cmd/kube-proxy/app/server.go
        _slices = new SlicePorts(slices.Where(static s => !s.Labels.ContainsKey("service.kubernetes.io/headless")));
        _node = node;
        _masqueradeAll = masqueradeAll;
    }

    /// <exception cref="RulesRefusedException">The service needs too many rules.</exception>
    public static ServicePart Of(KubeObject service, IReadOnlyList<KubeObject> slices, NodeFacts node, bool masqueradeAll = false) =>
        IsProxied(service) ? new ServiceRules(service, slices, node, masqueradeAll).Build() : ServicePart.None;

    /// <summary>False for headless and ExternalName services and those labelled for another proxy, which get no rules.</summary>
    public static bool IsProxied(KubeObject service) =>
        service.Spec.Text("clusterIP") is { Length: > 0 } ip && ip != "None" && service.Spec.Text("type") != "ExternalName"
        && !service.Labels.ContainsKey("service.kubernetes.io/service-proxy-name");

    private ServicePart Build()
    {
        string[] clusterIps = NftAddress.All(Texts("clusterIPs") is { Length: > 0 } all ? all : [_service.Spec.Text("clusterIP")]);
        int local = 0;
        List<string> leftOut = [];
        foreach (IGrouping<IpFamily, string> family in clusterIps.GroupBy(IpFamily.Of))
        {
            string[] Ours(IEnumerable<string> ips) => NftAddress.All(ips.Where(ip => IpFamily.Of(ip) == family.Key));
            string[] balancers = Ours(BalancerIps());
            string[] external = Ours(Texts("externalIPs").Concat(balancers));
            string? guard = balancers.Length > 0 ? GuardChain(family.Key) : null;
            foreach (JsonElement port in _service.Spec.Items("ports"))
            {
                PortRules rules = new(this, port, family.Key);
                string[] ofApi = port.Text("protocol") is "UDP" or "SCTP" ? []
                    : [.. external.Where(ip => _node.ApiServers.Contains($"{ip}:{port.Long("port")}"))];
                leftOut.AddRange(ofApi.Select(ip => $"{ip}:{port.Long("port")}"));
                rules.Add(family, [.. external.Except(ofApi)]);
                if (guard is not null)
                {
                    rules.Guard([.. balancers.Except(ofApi)], guard);
                }

                local = Math.Max(local, rules.LocalEndpoints);
            }
        }

        return new ServicePart(_elements, _chains)
        {
            HealthCheckPort = IsExternalLocal ? (int)_service.Spec.Long("healthCheckNodePort") : 0,
            LocalEndpoints = local,
            LeftOut = leftOut,
        };
    }

    /// <summary>
    /// Builds the chain that restricts the load balancer's addresses to the source ranges. An invalid range, or one of the other family,
    /// admits no client.
    /// </summary>
    /// <returns>The chain's name; null if all clients are admitted.</returns>
    private string? GuardChain(IpFamily family)
    {
        string[] given = SourceRanges();
        string[] ranges = [.. given.Select(NftAddress.OfRange).OfType<string>().Where(r => IpFamily.Of(r) == family)];
        if (given.Length == 0 || ranges.Any(static r => r.EndsWith("/0", StringComparison.Ordinal)))
        {
            return null;
        }

        string chain = "from_" + Hash(string.Join(' ', ranges));
        string admit = $"{family.Table} saddr {{ {string.Join(", ", ranges)} }} return";
        _chains.Add(new OwnChain(family, chain, [], ranges.Length == 0 ? ["drop"] : [admit, "drop"]));
        return chain;
    }

    // Derives the names of this service's chains and sets. The hash is deterministic, so a restart produces the same names.
    private string Hash(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes($"{_service.Key} {text}")))[..16];

    private bool IsExternalLocal => _service.Spec.Text("externalTrafficPolicy") == "Local";

    private string[] Texts(string field) =>
        [.. _service.Spec.Items(field).Where(v => v.ValueKind == JsonValueKind.String).Select(v => v.GetString()!)];

    // The field takes precedence over the annotation.
    // Kubernetes: pkg/api/v1/service GetLoadBalancerSourceRanges
    private string[] SourceRanges() => Texts("loadBalancerSourceRanges") is { Length: > 0 } field ? field
        : _service.Annotations.GetValueOrDefault(SourceRangesAnnotation, "").Trim() is { Length: > 0 } text
            ? text.Split(',')
        : [];

    // Skip addresses with ipMode Proxy: their traffic must go through the external load balancer.
    private string[] BalancerIps() =>
    [
        .. _service.Status.Get("loadBalancer").Items("ingress").Where(i => i.Text("ip").Length > 0 && i.Text("ipMode") != "Proxy")
            .Select(i => i.Text("ip")),
    ];

    /// <summary>The rules of one port of the service in one address family.</summary>
    private sealed class PortRules(ServiceRules of, JsonElement port, IpFamily family)
    {
        private readonly string _protocol = port.Text("protocol") is { Length: > 0 } text ? text : "TCP";
        private readonly int _number = (int)port.Long("port");
        private readonly int _nodePort = (int)port.Long("nodePort");
        private readonly HashSet<string> _stickyChains = [];

        public int LocalEndpoints { get; private set; }

        public void Add(IEnumerable<string> clusterIps, string[] externalIps)
        {
            IReadOnlyList<(Backend, ServiceEndpoint)> all = of._slices.Of(family, port.Text("name"), _protocol);

            // Unready and remote endpoints count too, so that all nodes refuse the same services.
            int externalKeys = (externalIps.Length + (_nodePort > 0 ? 1 : 0)) * (of.IsExternalLocal ? 2 : 1);
            of._budget.Spend((1L + externalKeys) * (1 + all.Count));
            IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> onNode = EndpointSelector.ForNode(all, of._node);
            Backend[] local = Backends(onNode);
            Backend[] cluster = of._service.Spec.Text("internalTrafficPolicy") == "Local" ? local
                : Backends(EndpointSelector.ForCluster(all, of._node));
            // Terminating endpoints still get traffic, but the health check must fail, so that the load balancer drains this node.
            LocalEndpoints = onNode.Count(static e => e.Endpoint.Ready);
            foreach (string ip in clusterIps)
            {
                Lead(Lookup.Ips, Lookup.Key(ip, _protocol, _number), cluster, masquerade: of._masqueradeAll);
            }

            foreach (string ip in externalIps)
            {
                LeadExternal(Lookup.Ips, Lookup.NearIps, Lookup.Key(ip, _protocol, _number), cluster, local);
            }

            if (_nodePort > 0)
            {
                LeadExternal(Lookup.Ports, Lookup.NearPorts, Lookup.Key(_protocol, _nodePort), cluster, local);
            }

            // Hairpin traffic must be masqueraded: otherwise the pod would reply to itself directly, bypassing the reverse NAT.
            foreach (string address in cluster.Concat(local).Select(b => b.Address).Where(of._hairpins.Add))
            {
                of._elements.Add(new Element(new ElementKey(family, NftNames.Hairpin, $"{address} . {address}"), ""));
            }
        }

        private static Backend[] Backends(IEnumerable<(Backend Backend, ServiceEndpoint Endpoint)> endpoints) =>
            [.. endpoints.Select(e => e.Backend)];

        // With externalTrafficPolicy Local, external traffic keeps its source address and stays on the node. In-cluster traffic may use any
        // endpoint: a pod keeps its address, and the chain "output" masquerades the node's own traffic.
        private void LeadExternal(Lookup lookup, Lookup near, string key, Backend[] cluster, Backend[] local)
        {
            if (!of.IsExternalLocal)
            {
                Lead(lookup, key, cluster, masquerade: true);
                return;
            }

            Lead(lookup, key, local, masquerade: false, whenNone: "drop");
            if (cluster.Length > 0)
            {
                Lead(near, key, cluster, of._masqueradeAll);
            }
        }

        private void Lead(Lookup lookup, string key, Backend[] backends, bool masquerade, string whenNone = "goto refuse")
        {
            if (backends.Length == 0)
            {
                of._elements.Add(new Element(new ElementKey(family, lookup.ByPort ? NftNames.ClosedPorts : NftNames.ClosedIps, key),
                    whenNone));
                return;
            }

            if (of._service.Spec.Text("sessionAffinity") == "ClientIP")
            {
                of._elements.Add(new Element(new ElementKey(family, lookup.Name, key), "goto " + StickyChain(backends, masquerade)));
                return;
            }

            of._elements.Add(new Element(new ElementKey(family, lookup.Name, key), "goto " + lookup.Pick(backends.Length, masquerade)));
            for (int i = 0; i < backends.Length; i++)
            {
                of._elements.Add(new Element(new ElementKey(family, lookup.Slot(i), key), $"{backends[i].Address} . {backends[i].Port}"));
            }
        }

        /// <summary>
        /// Builds the chain for ClientIP session affinity, which returns a client to its previous endpoint until the timeout.
        /// </summary>
        private string StickyChain(Backend[] backends, bool masquerade)
        {
            long seconds = Math.Clamp(
                of._service.Spec.Get("sessionAffinityConfig", "clientIP").Long("timeoutSeconds", AffinitySecondsDefault), 1, 86400);
            string name = $"sticky_{Hash(string.Join(' ', backends))}{(masquerade ? "_masq" : "")}";
            if (!_stickyChains.Add(name))
            {
                return name;
            }

            of._budget.Spend((backends.Length + 1L) * EntriesPerAffinitySet);
            string address = $"{family.Table} saddr";
            List<string> sets = [];
            List<string> rules = [];
            string[] targets = new string[backends.Length];
            for (int i = 0; i < backends.Length; i++)
            {
                string known = $"known_{Hash($"{backends[i]}{masquerade}")}";
                targets[i] = $"to_{Hash($"{backends[i]}{masquerade}")}";

                // The kernel limits such a set to 65,535 clients. With an explicit size, it would allocate 2 MiB at once.
                sets.Add($"set {known} {{ type {family.AddressType}; flags dynamic,timeout; timeout {seconds}s; }}");
                rules.Add($"{address} @{known} goto {targets[i]}");
                string[] to =
                [
                    $"update @{known} {{ {address} }}", .. masquerade ? [NftNames.MarkRule] : Array.Empty<string>(),
                    $"meta l4proto {_protocol.ToLowerInvariant()} dnat to {family.Target(backends[i].Address, backends[i].Port)}",
                ];
                of._chains.Add(new OwnChain(family, targets[i], [sets[i]], to));
            }

            rules.Add($"numgen random mod {backends.Length} vmap {{ {string.Join(", ", targets.Select((t, i) => $"{i} : goto {t}"))} }}");
            of._chains.Add(new OwnChain(family, name, [], rules));
            return name;
        }

        public void Guard(string[] balancers, string chain)
        {
            foreach (string ip in balancers)
            {
                of._elements.Add(new Element(new ElementKey(family, NftNames.GuardedIps, Lookup.Key(ip, _protocol, _number)),
                    "goto " + chain));
            }
        }

        private string Hash(string text) => of.Hash(string.Create(CultureInfo.InvariantCulture, $"{_protocol} {_number} {text}"));
    }
}
