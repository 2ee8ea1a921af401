using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>The IP address that a request comes from.</summary>
internal static class ClientAddress
{
    /// <summary>The client's address, with IPv4-mapped IPv6 addresses converted to IPv4. Empty without an IP connection.</summary>
    public static string Of(HttpContext context) =>
        context.Connection.RemoteIpAddress is { } address ? (address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address).ToString() : "";
}
