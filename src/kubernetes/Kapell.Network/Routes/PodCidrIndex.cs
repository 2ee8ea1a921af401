using System.Buffers.Binary;
using System.Net;

namespace Kapell.Network.Routes;

/// <summary>Tracks the nodes' pod CIDRs of one IP family, and detects overlaps between CIDRs of any size.</summary>
internal sealed class PodCidrIndex
{
    private readonly Dictionary<(UInt128 First, int Length), string> _ranges = [];
    private readonly Dictionary<(UInt128 First, int Length), string> _inside = []; // each enclosing CIDR, and a node within it

    /// <returns>The node whose CIDR overlaps this one, or null if the CIDR was free and is now recorded for this node.</returns>
    public string? Take(IPNetwork range, string node)
    {
        (UInt128 First, int Length)[] wider = [.. Wider(range)];
        if (_inside.TryGetValue(wider[0], out string? owner) || wider.Any(w => _ranges.TryGetValue(w, out owner)))
        {
            return owner;
        }

        _ranges[wider[0]] = node;
        foreach ((UInt128, int) one in wider)
        {
            _inside.TryAdd(one, node);
        }

        return null;
    }

    /// <summary>Returns the CIDR itself and all CIDRs that contain it.</summary>
    private static IEnumerable<(UInt128 First, int Length)> Wider(IPNetwork range)
    {
        UInt128 first = BinaryPrimitives.ReadUInt128BigEndian([.. range.BaseAddress.GetAddressBytes(), .. new byte[12]]); // left-aligned
        for (int length = range.PrefixLength; length > 0; length--)
        {
            yield return (first & (UInt128.MaxValue << (128 - length)), length);
        }

        yield return (0, 0);
    }
}
