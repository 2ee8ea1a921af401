using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>The endpoints of one service by port. Each slice is read once, however many ports it has.</summary>
internal sealed class SlicePorts(IEnumerable<KubeObject> slices)
{
    private readonly ILookup<(string Family, string Name, string Protocol), (int Number, (string, ServiceEndpoint)[] Endpoints)> _ports =
        (from slice in slices
         let family = slice.Root.Text("addressType")
         let endpoints = EndpointsOf(slice, family).ToArray()
         from port in slice.Root.Items("ports")
         let number = (int)Math.Clamp(port.Long("port"), 0, ushort.MaxValue)
         let protocol = port.Text("protocol") is { Length: > 0 } text ? text : "TCP"
         where number > 0
         select (Key: (family, port.Text("name"), protocol), Value: (number, endpoints))).ToLookup(static p => p.Key, static p => p.Value);

    /// <summary>Returns the endpoints of a named port, sorted so that the order of the EndpointSlices does not matter.</summary>
    public IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> Of(IpFamily family, string portName, string protocol)
    {
        SortedDictionary<string, (Backend, ServiceEndpoint)> found = new(StringComparer.Ordinal);
        foreach ((int number, (string, ServiceEndpoint)[] endpoints) in _ports[(family.ApiName, portName, protocol)])
        {
            foreach ((string address, ServiceEndpoint endpoint) in endpoints)
            {
                found[$"{address} {number}"] = (new Backend(address, number), endpoint);
            }
        }

        return [.. found.Values];
    }

    private static IEnumerable<(string Address, ServiceEndpoint Endpoint)> EndpointsOf(KubeObject slice, string family)
    {
        foreach (ServiceEndpoint endpoint in ServiceEndpoint.Of(slice))
        {
            // An endpoint's addresses are interchangeable, so only the first is used.
            if (endpoint.Addresses is [string first, ..] && NftAddress.Of(first) is { } address && IpFamily.Of(address).ApiName == family)
            {
                yield return (address, endpoint);
            }
        }
    }
}
