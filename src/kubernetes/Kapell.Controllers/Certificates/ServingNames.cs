using System.Net;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>
/// Checks that the names in a kubelet's serving certificate request belong to its node. Every client of the cluster CA would trust the
/// certificate, so a node must not get the names of another node, a Service or the API server.
/// </summary>
/// <param name="nodes">All nodes.</param>
/// <param name="services">The Service CIDRs.</param>
/// <param name="apiServers">The addresses behind the service <c>kubernetes</c>.</param>
/// <param name="served">The current and past names and addresses of the API servers' certificates: <see cref="ServedNames"/>.</param>
/// <param name="taken">Describes the Service or pod that uses a name or address; null if it is unused.</param>
internal sealed class ServingNames(
    IReadOnlyList<KubeObject> nodes, IReadOnlyList<IPNetwork> services, IReadOnlySet<IPAddress> apiServers, IReadOnlySet<string> served,
    Func<string, string?> taken)
{
    private const string UserPrefix = "system:node:";

    /// <returns>Why the request needs manual review; null if it can be approved automatically.</returns>
    public string? FaultOf(KubeObject csr, SigningRequest request)
    {
        if (Signers.FaultOf(Signers.KubeletServing, request, csr.Usages()) is { } fault)
        {
            return fault;
        }

        string user = csr.Spec.Text("username");
        if (user != request.Subject.CommonName || !csr.Spec.Items("groups").Any(static g => g.ToString() == "system:nodes"))
        {
            return $"{user} asks for the certificate of {request.Subject.CommonName}";
        }

        string name = user[UserPrefix.Length..]; // the signer's rules have verified the prefix
        if (nodes.FirstOrDefault(n => n.Name == name) is not { } node)
        {
            return $"there is no node {name}";
        }

        HashSet<IPAddress> own = [.. Addresses(node)];
        return own.Overlaps(apiServers) ? $"an API server has an address of node {name}"
            : request.DnsNames.FirstOrDefault(d => d != name) is { } other ? $"{other} is not the name of node {name}"
            : request.DnsNames.Count > 0 && IsOfServices(name) ? $"{name} may be the name of a service"
            : request.DnsNames.Count > 0 && served.Contains(name) ? $"an API server has or had the name {name}"
            : request.DnsNames.Count > 0 && taken(name) is { } owner ? $"{owner} has the name {name}"
            : request.Addresses.Select(a => FaultOf(Plain(a), node, own)).FirstOrDefault(static f => f is not null);
    }

    /// <summary>Normalizes an IPv4-mapped IPv6 address to IPv4.</summary>
    public static IPAddress Plain(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;

    private string? FaultOf(IPAddress address, KubeObject node, HashSet<IPAddress> own) =>
        !own.Contains(address) ? $"{address} is not an address of node {node.Name}"
        : IPAddress.IsLoopback(address) ? $"{address} is an address of every machine"
        : services.Any(s => s.Contains(address)) ? $"{address} is in the range of the services"
        : served.Contains(address.ToString()) ? $"an API server has or had the address {address}"
        : nodes.FirstOrDefault(n => PodRanges(n).Any(r => r.Contains(address))) is { } host
        ? $"{address} is in the range of the pods on node {host.Name}"
        : taken(address.ToString()) is { } owner ? $"{owner} has the address {address}"
        : nodes.FirstOrDefault(n => n.Name != node.Name && Addresses(n).Contains(address)) is { } other
        ? $"node {other.Name} has the address {address} too"
        : null;

    private static IEnumerable<IPAddress> Addresses(KubeObject node) => node.Status.Items("addresses")
        .Where(static a => a.Text("type") is "InternalIP" or "ExternalIP" or "Hostname")
        .Select(static a => IPAddress.TryParse(a.Text("address"), out IPAddress? ip) ? Plain(ip) : null).OfType<IPAddress>();

    private static IEnumerable<IPNetwork> PodRanges(KubeObject node) =>
        node.Spec.Items("podCIDRs").Select(static r => IPNetwork.TryParse(r.ToString(), out IPNetwork range) ? range : default)
            .Where(static r => r != default);

    // A node can have any name, including one under which clients reach the API server or a Service.
    private static bool IsOfServices(string name) =>
        name is "localhost" or "kubernetes" || name.StartsWith("kubernetes.", StringComparison.Ordinal)
            || $"{name}.".Contains(".svc.", StringComparison.Ordinal);
}
