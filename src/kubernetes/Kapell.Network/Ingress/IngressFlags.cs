using System.Net;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>The flags that <c>kapell ingress</c> and <c>kapell up</c> share.</summary>
internal sealed class IngressFlags(FlagSet flags, string prefix, string usualMetricsAddress)
{
    public const long MemoryBytesMin = 256 << 20;

    private readonly FlagValue<IReadOnlyList<string>> _addresses = flags.List(prefix + "addresses", [],
        "The IP addresses of this machine on which the ingress listens, in place of all.",
        static a => IPAddress.TryParse(a, out IPAddress? parsed) && parsed.ToString() == a
            ? null : "must be an IP address in its usual form");

    private readonly FlagValue<IReadOnlyList<string>> _published = flags.List(prefix + "publish-addresses", [],
        "The IP addresses or DNS names that Ingresses and Gateways show in their status, in place of the servers' addresses.",
        static a => IPAddress.TryParse(a, out _) || Names.IsDns1123Subdomain(a).Count == 0 ? null : "must be an IP address or a DNS name");

    private readonly FlagValue<string> _metrics = flags.String(prefix + "metrics-address", usualMetricsAddress,
        "The IP address and port of the ingress's /metrics, which need no login. Empty: none.");

    private readonly FlagValue<string> _memory = flags.String(prefix + "memory", "",
        "The memory for the ingress's routes and connections, such as 512Mi. Default: a quarter of the machine's, from 256Mi to 4Gi.");

    public static long UsualMemoryBytes => Math.Clamp(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4, MemoryBytesMin, 4L << 30);

    public IReadOnlyList<string> Addresses => _addresses.Value;

    public IReadOnlyList<string> Published => _published.Value;

    /// <returns>Null for none.</returns>
    /// <exception cref="FlagException">The value is malformed.</exception>
    public string? ReadMetricsAddress()
    {
        if (_metrics.Value.Length == 0)
        {
            return null;
        }

        if (!IPEndPoint.TryParse(_metrics.Value, out IPEndPoint? address) || address.Port == 0)
        {
            throw new FlagException($"--{prefix}metrics-address is \"{_metrics.Value}\", and must be like 127.0.0.1:10266");
        }

        return address.ToString();
    }

    /// <returns>Null for the default.</returns>
    /// <exception cref="FlagException">The value is malformed, or too small.</exception>
    public long? ReadMemoryBytes()
    {
        if (_memory.Value.Length == 0)
        {
            return null;
        }

        if (!Quantity.TryParse(_memory.Value, out Quantity size) || size.Value < MemoryBytesMin / 2 || size.Value > 256L << 30)
        {
            throw new FlagException($"--{prefix}memory is \"{_memory.Value}\", and must be a size from 128Mi to 256Gi");
        }

        return size.Value;
    }
}
