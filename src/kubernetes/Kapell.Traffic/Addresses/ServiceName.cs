using Kapell.Machinery;

namespace Kapell.Traffic.Addresses;

/// <summary>Recognizes the DNS names of Services, which the ingress resolves by itself.</summary>
internal static class ServiceName
{
    /// <summary>Returns the Service that a name such as <c>web.shop.svc.cluster.local</c> stands for; null for other names.</summary>
    public static ObjectKey? Parse(string host) => host.Split('.') is [var name, var space, "svc", ..] ? new(space, name) : null;
}
