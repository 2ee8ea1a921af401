using System.Globalization;
using System.Net;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Ingress;

/// <summary>The tunnels and balancers in front of the ingress that may say who the visitor is.</summary>
/// <param name="items">Each without a <see cref="FaultOf"/>.</param>
internal sealed class TrustedProxies(IEnumerable<string> items)
{
    public const string Help = "Addresses or CIDRs of tunnels and balancers in front of the ingress, whose X-Forwarded-For, -Proto and "
        + "-Port and PROXY protocol it believes.";

    private const int HttpPort = 80;
    private readonly IPNetwork[] _ranges = [.. items.Select(AddressRange.Parse).OfType<IPNetwork>()];

    public bool IsEmpty => _ranges.Length == 0;

    public static string? FaultOf(string item) => AddressRange.Parse(item) is null ? "must be an address or a CIDR" : null;

    public bool Contains(IPAddress? address) => address is not null && _ranges.Any(range => range.Contains(Plain(address)));

    /// <summary>Gives a request from a trusted proxy the visitor's address, scheme and port.</summary>
    public void Apply(HttpContext context)
    {
        IHeaderDictionary headers = context.Request.Headers;
        if (!Contains(context.Connection.RemoteIpAddress))
        {
            headers.Remove("X-Forwarded-Proto");
            return;
        }

        context.Features.Set(this); // marks the request as a trusted proxy's

        // Each proxy appends its client, so the last address that is no proxy's is the visitor. Those before it are the visitor's claims.
        string[] hops = ItemsOf(headers["X-Forwarded-For"]);
        for (int i = hops.Length - 1; i >= 0 && Contains(context.Connection.RemoteIpAddress); i--)
        {
            context.Connection.RemoteIpAddress = IPEndPoint.TryParse(hops[i], out IPEndPoint? hop) ? Plain(hop.Address) : null;
        }

        if (ItemsOf(headers["X-Forwarded-Proto"]) is [var scheme, ..])
        {
            bool isHttps = scheme.ToLowerInvariant() is "https" or "wss";
            int usual = isHttps ? HttpsRedirect.UsualPort : HttpPort;
            bool hasPort = ushort.TryParse(headers["X-Forwarded-Port"].ToString(), CultureInfo.InvariantCulture, out ushort port);
            context.Request.IsHttps = isHttps;
            context.Features.Set(new PublicPort(hasPort ? port : context.Request.Host.Port ?? usual));
        }
    }

    private static IPAddress Plain(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;

    private static string[] ItemsOf(StringValues header) =>
        header.ToString().Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
}
