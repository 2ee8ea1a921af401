namespace Kapell.Etcd.Proxy.Forwarding;

/// <summary>The TLS settings of the proxy's connections to members.</summary>
internal sealed record UpstreamTls(string CertFile, string KeyFile, string CaFile, bool SkipVerify)
{
    public bool Wanted => CertFile.Length > 0 || KeyFile.Length > 0 || CaFile.Length > 0 || SkipVerify;
}
