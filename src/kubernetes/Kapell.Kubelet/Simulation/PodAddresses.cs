using System.Buffers.Binary;
using System.Net;

namespace Kapell.Kubelet.Simulation;

/// <summary>Allocates the addresses of an IPv4 range round-robin. Not thread-safe.</summary>
internal sealed class PodAddresses(IPNetwork range)
{
    private readonly HashSet<uint> _used = [];
    private uint _next = 2; // The first address is the bridge's, as with the CNI bridge plugin.

    /// <returns>A free address, or null if the range is exhausted.</returns>
    public string? Take()
    {
        uint size = 1u << (32 - range.PrefixLength);
        for (uint tried = 0; tried < size; tried++)
        {
            uint at = _next;
            _next = _next + 1 < size - 1 ? _next + 1 : 2;
            if (at < size - 1 && _used.Add(at))
            {
                byte[] bytes = range.BaseAddress.GetAddressBytes();
                BinaryPrimitives.WriteUInt32BigEndian(bytes, BinaryPrimitives.ReadUInt32BigEndian(bytes) + at);
                return new IPAddress(bytes).ToString();
            }
        }

        return null;
    }

    public void GiveBack(string address)
    {
        uint number = BinaryPrimitives.ReadUInt32BigEndian(IPAddress.Parse(address).GetAddressBytes());
        _used.Remove(number - BinaryPrimitives.ReadUInt32BigEndian(range.BaseAddress.GetAddressBytes()));
    }
}
