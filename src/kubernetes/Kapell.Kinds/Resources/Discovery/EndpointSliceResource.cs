using Kapell.ApiServer.Registry;
using Kapell.Kinds.Resources.Core;
using Kapell.Kinds.Views;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Discovery;

/// <summary>discovery.k8s.io/v1 EndpointSlice.</summary>
internal static class EndpointSliceResource
{
    private const int ShownMax = 3;
    private const string Unset = "<unset>";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "discovery.k8s.io",
        Version = "v1",
        Kind = "EndpointSlice",
        Plural = "endpointslices",
        Singular = "endpointslice",
        Namespaced = true,
        SchemaName = "io.k8s.api.discovery.v1.EndpointSlice",
        StorageKey = "endpointslices",
        SetDefaults = static o =>
        {
            EndpointSliceView slice = o.As<EndpointSliceView>();
            foreach (EndpointView endpoint in slice.Endpoints)
            {
                endpoint.Conditions.Json.EnsureObject();
            }

            foreach (EndpointPortView port in slice.Ports)
            {
                port.Name.Default("");
                port.Protocol.Default("TCP");
            }
        },
        BeforeCreate = static (o, _) =>
        {
            o.Metadata.Generation.Set(1);
            DropTopology(o.As<EndpointSliceView>());
        },
        BeforeUpdate = PrepareForUpdate,
        Check = EndpointsValidation.Slice,
        CheckUpdate = EndpointsValidation.SliceUpdate,
        Columns =
        [
            Columns.Name,
            Columns.Text("AddressType", "IPv4, IPv6 or FQDN."),
            Columns.Text("Ports", "The ports of the endpoints."),
            Columns.Text("Endpoints", "The addresses of the endpoints."),
            Columns.Age,
        ],
        RawRow = ViewRow.Of<EndpointSliceView>(static (slice, now) =>
            [slice.Metadata.Name.Text, slice.AddressType.Text, Ports(slice), Endpoints(slice), Columns.AgeOf(slice.Metadata, now)]),
    };

    private static void PrepareForUpdate(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        EndpointSliceView now = updated.As<EndpointSliceView>(), before = old.As<EndpointSliceView>();
        bool sameEndpoints = now.Endpoints.Json.SameAs(before.Endpoints);
        if (!sameEndpoints)
        {
            DropTopology(now);
        }

        bool same = sameEndpoints && now.Ports.Json.SameAs(before.Ports)
            && ViewEquality.HaveEqualFields(now.Metadata.Labels, before.Metadata.Labels, isSemantic: true);
        Strategies.CountGeneration(updated, old, same);
    }

    /// <summary>Drops deprecatedTopology, which only v1beta1 could write.</summary>
    private static void DropTopology(EndpointSliceView slice)
    {
        foreach (EndpointView endpoint in slice.Endpoints)
        {
            endpoint.DeprecatedTopology.Json.Remove();
        }
    }

    private static string Ports(EndpointSliceView slice)
    {
        List<string> ports = [];
        foreach (EndpointPortView port in slice.Ports)
        {
            ports.Add(port.Port.OrNull?.ToString() ?? (port.Name.Text is { Length: > 0 } name ? name : "*"));
        }

        return Abridged(ports);
    }

    private static string Endpoints(EndpointSliceView slice)
    {
        List<string> addresses = [];
        foreach (EndpointView endpoint in slice.Endpoints)
        {
            foreach (string address in endpoint.Addresses)
            {
                addresses.Add(address);
            }
        }

        return Abridged(addresses);
    }

    private static string Abridged(List<string> all) => all.Count switch
    {
        0 => Unset,
        <= ShownMax => string.Join(',', all),
        _ => $"{string.Join(',', all.Take(ShownMax))} + {all.Count - ShownMax} more...",
    };
}
