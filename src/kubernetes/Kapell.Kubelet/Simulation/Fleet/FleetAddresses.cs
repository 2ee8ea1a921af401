using System.Buffers.Binary;
using System.Collections;
using System.Net;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>Allocates the pod IP addresses of all simulated nodes, 254 per node. Thread-safe.</summary>
internal sealed class FleetAddresses
{
    private const int PerNode = 255;
    private readonly Lock _gate = new(); // guards _taken
    private readonly Dictionary<int, BitArray> _taken = [];

    /// <returns>A free address, or null if the node's range is exhausted.</returns>
    public string? Take(int node)
    {
        lock (_gate)
        {
            BitArray taken = Of(node);
            for (int i = 1; i < PerNode; i++)
            {
                if (!taken[i])
                {
                    taken[i] = true;
                    return FleetOptions.Text(FleetOptions.PodsOf(node) + (uint)i);
                }
            }

            return null;
        }
    }

    /// <summary>Marks an address as used by a pod from an earlier run.</summary>
    public void Keep(int node, string address) => Set(node, address, true);

    public void GiveBack(int node, string address) => Set(node, address, false);

    private void Set(int node, string address, bool value)
    {
        if (!IPAddress.TryParse(address, out IPAddress? parsed) || parsed.GetAddressBytes() is not { Length: 4 } bytes)
        {
            return;
        }

        uint at = BinaryPrimitives.ReadUInt32BigEndian(bytes) - FleetOptions.PodsOf(node);
        if (at is > 0 and < PerNode)
        {
            lock (_gate)
            {
                Of(node)[(int)at] = value;
            }
        }
    }

    private BitArray Of(int node)
    {
        if (!_taken.TryGetValue(node, out BitArray? taken))
        {
            _taken.Add(node, taken = new BitArray(PerNode));
        }

        return taken;
    }
}
