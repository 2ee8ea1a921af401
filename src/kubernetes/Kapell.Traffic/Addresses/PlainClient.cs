using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Addresses;

/// <summary>Gives IPv4 clients of a dual-stack socket their own address: the socket reports them as <c>::ffff:192.0.2.1</c>.</summary>
internal static class PlainClient
{
    public static RequestDelegate Before(RequestDelegate next) => context =>
    {
        if (context.Connection.RemoteIpAddress is { IsIPv4MappedToIPv6: true } mapped)
        {
            context.Connection.RemoteIpAddress = mapped.MapToIPv4();
        }

        return next(context);
    };
}
