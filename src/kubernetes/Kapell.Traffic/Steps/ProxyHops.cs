using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>Records each passage through an ingress in the header CDN-Loop (RFC 8586). A client that forges it harms only itself.</summary>
/// <param name="Earlier">The header as it arrived. No route may change it.</param>
/// <param name="Cluster">Tells this cluster's passages from those of others.</param>
internal readonly record struct ProxyHops(string Earlier, string Cluster)
{
    public const int Max = 8;
    private const string Header = "CDN-Loop", Name = "kapell";

    public bool IsLoop => Earlier.AsSpan().Count(Name) >= Max;

    /// <summary>True if the request has come back from an ExternalName. Its address is then a server's, and not the visitor's.</summary>
    public bool HasReturned => Earlier.Length > 0 && Earlier.Contains(Outside, StringComparison.Ordinal);

    private string Outside => $"{Name}; outside={Cluster}";

    public static ProxyHops Of(HttpRequest request, string cluster) => new(request.Headers[Header].ToString(), cluster);

    public void AddTo(HttpRequestMessage request, bool isExternalName)
    {
        string own = isExternalName ? Outside : Name;
        ForwardedHeaders.Set(request, Header, Earlier.Length == 0 ? own : $"{Earlier}, {own}");
    }
}
