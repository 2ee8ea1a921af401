using System.Net;

namespace Kapell.Cel.Values;

/// <summary>A CIDR that keeps the host bits of its address, as in <c>10.1.2.3/8</c>.</summary>
internal sealed record Cidr(IPAddress Address, IPNetwork Network)
{
    public override string ToString() => $"{Conversions.Text(Address)}/{Network.PrefixLength}";
}
