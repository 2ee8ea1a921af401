using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Transport.Names;

namespace Kapell.Network.Dns;

/// <summary>
/// The DNS zone of a cluster's services and pods (Kubernetes DNS specification 1.1). Stateless: it answers from cached objects.
/// </summary>
/// <param name="source">
/// Called for each query, because the source changes from the state file to the informers once they have synced.
/// </param>
internal sealed class ClusterZone(string domain, Func<IZoneObjects> source)
{
    private const int Seconds = 5;

    // More SRV records fit into no DNS message. Without a limit, a headless service has one for each port of each endpoint.
    private const int SrvRecordsMax = ushort.MaxValue / 24;
    private readonly string _domain = domain.Trim('.').ToLowerInvariant();

    private IZoneObjects Objects => source();

    /// <summary>Answers a query, or returns null for a name outside the cluster, which the caller forwards.</summary>
    public DnsAnswer? Answer(string name, DnsType type)
    {
        if (name.EndsWith(".in-addr.arpa", StringComparison.Ordinal) || name.EndsWith(".ip6.arpa", StringComparison.Ordinal))
        {
            return Reverse(name, type);
        }

        if (name != _domain && !name.EndsWith("." + _domain, StringComparison.Ordinal))
        {
            return null;
        }

        string[] labels = name == _domain ? [] : name[..^(_domain.Length + 1)].Split('.');
        return labels switch
        {
            [] => Found(type, type switch
            {
                DnsType.Soa => [Zone()],
                DnsType.Ns => [new DnsRecord(_domain, DnsType.Ns, Seconds, new NameData("ns.dns." + _domain))],
                _ => [],
            }),
            ["dns-version"] => Found(type, [new DnsRecord(name, DnsType.Txt, Seconds, new TextData("1.1.0"))]),
            ["svc" or "pod"] => Found(type, []),
            [string ns, "svc" or "pod"] => Objects.HasNamespace(ns) ? Found(type, []) : NoSuchName(),
            [string address, string ns, "pod"] => Pod(name, type, address, ns),
            [.. string[] before, string service, string ns, "svc"] => Service(name, type, before, new ObjectKey(ns, service)),
            _ => NoSuchName(),
        };
    }

    private DnsAnswer Service(string name, DnsType type, string[] before, ObjectKey key)
    {
        if (Objects.Service(key) is not { } service)
        {
            return NoSuchName();
        }

        if (service.Spec.Text("type") == "ExternalName")
        {
            string target = service.Spec.Text("externalName").TrimEnd('.').ToLowerInvariant();
            return before.Length == 0
                ? new DnsAnswer(DnsCode.NoError,
                    [new DnsRecord(name, DnsType.Cname, Seconds, new NameData(target))]) { Authoritative = true } : NoSuchName();
        }

        bool headless = service.Spec.Text("clusterIP") == "None";
        ZoneEndpoint[] endpoints = headless ? [.. Endpoints(key)] : [];
        switch (before)
        {
            case []:
                IEnumerable<string> addresses = headless ? endpoints.Select(e => e.Address).Distinct()
                    : Texts(service.Spec.Items("clusterIPs"));
                return type == DnsType.Srv ? Ports(name, service, endpoints, "", "")
                    : Found(type, [.. addresses.Select(a => Address(name, a))]);
            case [['_', .. string port], "_tcp" or "_udp" or "_sctp"]:
                return Ports(name, service, endpoints, port, before[1][1..]) is { Answers.Count: > 0 } ports ? Typed(ports, type)
                    : NoSuchName();
            case [string host]:
                DnsRecord[] own = [.. endpoints.Where(e => e.Host == host).Select(e => e.Address).Distinct().Select(a => Address(name, a))];
                return own.Length > 0 ? Found(type, own) : NoSuchName();
            default:
                return NoSuchName();
        }
    }

    // A port's name exists for every query type (no NXDOMAIN), but has only SRV records.
    private DnsAnswer Typed(DnsAnswer ports, DnsType type) => type is DnsType.Srv or DnsType.Any ? ports : Found(type, []);

    private DnsAnswer Ports(string name, KubeObject service, ZoneEndpoint[] endpoints, string port, string protocol)
    {
        string own = $"{service.Name}.{service.Namespace}.svc.{_domain}";
        bool Wanted(string portName, string portProtocol) =>
            (port.Length == 0 || port == portName)
                && (protocol.Length == 0 || portProtocol.Equals(protocol, StringComparison.OrdinalIgnoreCase));
        List<DnsRecord> answers = [];
        List<DnsRecord> more = [];
        if (service.Spec.Text("clusterIP") == "None")
        {
            // The endpoints of a slice share its list of ports, which is searched once.
            IEnumerable<(ZoneEndpoint, int)> all =
                from slice in endpoints.GroupBy(static e => e.Ports)
                let numbers = slice.Key.Where(p => Wanted(p.Name, p.Protocol)).Select(static p => p.Number).Distinct().ToArray()
                from endpoint in slice.Distinct()
                from number in numbers
                select (endpoint, number);
            (ZoneEndpoint Endpoint, int Port)[] wanted = [.. all.Take(SrvRecordsMax)];
            foreach ((ZoneEndpoint endpoint, int number) in wanted)
            {
                string target = $"{endpoint.Host}.{own}";
                answers.Add(Srv(name, number, target, wanted.Length));
                more.Add(Address(target, endpoint.Address));
            }
        }
        else
        {
            JsonElement[] wanted = [.. service.Spec.Items("ports")
                .Where(p => Wanted(p.Text("name"), p.Text("protocol") is { Length: > 0 } text ? text : "TCP")).Take(SrvRecordsMax)];
            answers.AddRange(wanted.Select(p => Srv(name, (int)p.Long("port"), own, wanted.Length)));
            more.AddRange(Texts(service.Spec.Items("clusterIPs")).Select(a => Address(own, a)));
        }

        return answers.Count == 0 ? Found(DnsType.Srv, [])
            : new DnsAnswer(DnsCode.NoError, answers) { Additional = [.. more.Distinct()], Authoritative = true };
    }

    private static DnsRecord Srv(string name, int port, string target, int of) =>
        new(name, DnsType.Srv, Seconds, new ServiceData(0, (ushort)Math.Max(1, 100 / of), (ushort)port, target));

    /// <summary>Answers a pod name, which encodes an address, without checking that the pod exists (CoreDNS's "pods insecure").</summary>
    private DnsAnswer Pod(string name, DnsType type, string dashed, string ns)
    {
        string text = dashed.Count(c => c == '-') == 3 && !dashed.Contains("--", StringComparison.Ordinal) ? dashed.Replace('-', '.')
            : dashed.Replace('-', ':');
        return Objects.HasNamespace(ns) && IPAddress.TryParse(text, out IPAddress? address) && (text.Contains('.') || text.Contains(':'))
            ? Found(type, [Address(name, address.ToString())]) : NoSuchName();
    }

    private DnsAnswer? Reverse(string name, DnsType type)
    {
        if (AddressOf(name) is not { } address)
        {
            return null;
        }

        string[] names = Objects.ServicesAt(address).Select(s => $"{s.Name}.{s.Namespace}.svc.{_domain}").ToArray();
        if (names.Length == 0)
        {
            // Only headless services give their endpoints names.
            names =
            [
                .. Objects.SlicesAt(address)
                    .Select(s => new ObjectKey(s.Namespace, s.Labels.GetValueOrDefault("kubernetes.io/service-name", ""))).Distinct()
                    .Where(k => Objects.Service(k) is { } service && service.Spec.Text("clusterIP") == "None")
                    .SelectMany(k => Endpoints(k).Where(e => e.Address == address)
                        .Select(e => $"{e.Host}.{k.Name}.{k.Namespace}.svc.{_domain}")).Distinct(),
            ];
        }

        return names.Length == 0 ? null
            : Found(type, [.. names.Select(n => new DnsRecord(name, DnsType.Ptr, Seconds, new NameData(n)))]);
    }

    private static string? AddressOf(string reverse)
    {
        string[] labels = reverse.Split('.');
        if (reverse.EndsWith(".in-addr.arpa", StringComparison.Ordinal))
        {
            return labels.Length == 6 && IPAddress.TryParse(string.Join('.', labels[..4].Reverse()), out IPAddress? four) ? four.ToString()
                : null;
        }

        string digits = string.Concat(labels[..^2].Reverse());
        return labels.Length == 34 && digits.Length == 32
            && IPAddress.TryParse(string.Join(':', digits.Chunk(4).Select(c => new string(c))), out IPAddress? six) ? six.ToString() : null;
    }

    private IEnumerable<ZoneEndpoint> Endpoints(ObjectKey service)
    {
        foreach (KubeObject slice in Objects.Slices(service))
        {
            // Only SRV queries enumerate the ports.
            IEnumerable<ZonePort> ports = slice.Root.Items("ports").Select(static p =>
                new ZonePort(p.Text("name"), p.Text("protocol") is { Length: > 0 } text ? text : "TCP", (int)p.Long("port")));
            foreach (ServiceEndpoint endpoint in ServiceEndpoint.Of(slice).Where(e => e.Ready))
            {
                foreach (string address in endpoint.Addresses)
                {
                    string host = endpoint.Hostname.Length > 0 ? endpoint.Hostname : address.Replace('.', '-').Replace(':', '-');
                    yield return new ZoneEndpoint(address, host.ToLowerInvariant(), ports);
                }
            }
        }
    }

    private static DnsRecord Address(string name, string text)
    {
        IPAddress address = IPAddress.Parse(text);
        return new DnsRecord(name, address.AddressFamily == AddressFamily.InterNetwork ? DnsType.A : DnsType.Aaaa, Seconds,
            new AddressData(address));
    }

    private static IEnumerable<string> Texts(IEnumerable<JsonElement> items) =>
        items.Where(i => i.ValueKind == JsonValueKind.String).Select(i => i.GetString()!).Where(t => t.Length > 0 && t != "None");

    // The name exists. If it has no record of this type (NODATA), the SOA record gives the TTL for negative caching.
    private DnsAnswer Found(DnsType type, IReadOnlyList<DnsRecord> records)
    {
        DnsRecord[] wanted = [.. records.Where(r => type == DnsType.Any || r.Type == type)];
        return new DnsAnswer(DnsCode.NoError, wanted) { Authoritative = true, Authority = wanted.Length == 0 ? [Zone()] : [] };
    }

    private DnsAnswer NoSuchName() => new(DnsCode.NoSuchName, []) { Authoritative = true, Authority = [Zone()] };

    private DnsRecord Zone() => new(_domain, DnsType.Soa, Seconds, new ZoneData("ns.dns." + _domain, "hostmaster." + _domain, 1, Seconds));

    private sealed record ZonePort(string Name, string Protocol, int Number);

    private sealed record ZoneEndpoint(string Address, string Host, IEnumerable<ZonePort> Ports);
}
