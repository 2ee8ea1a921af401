using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Kapell.Lab.Processes;

namespace Kapell.Lab.Links;

/// <summary>
/// A virtual switch: a bridge, and for each machine a network namespace connected to it by a veth pair. Partitions are nftables rules
/// between bridge ports. Clients connect from the bridge itself, so they always reach every machine. Safe for concurrent use.
/// </summary>
/// <param name="space">The network namespace that holds only the bridge.</param>
[SupportedOSPlatform("linux")]
public sealed class NetworkSwitch(NetworkSpace space) : IDisposable
{
    private const string Bridge = "br0";
    private const string Network = "10.9.0.", Ipv6Network = "fd00:9::";
    private const int Clients = 254;
    private readonly Lock _lock = new(); // Guards _machines, _delays and the nftables rules.
    private readonly SortedSet<string> _machines = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (TimeSpan Delay, FrameDelay Frames)> _delays = new(StringComparer.Ordinal);

    /// <summary>Returns the IP address on the switch's subnet for a machine number, starting at 1.</summary>
    public static string AddressOf(int number) => Network + number.ToString(System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>Creates the bridge, and gives it the address that clients and default routes use.</summary>
    public void Make() => space.Ip(
        "link set lo up", $"link add {Bridge} type bridge", $"addr add {Network}{Clients}/24 dev {Bridge}", $"link set {Bridge} up");

    /// <summary>Returns the IPv6 address on the switch's subnet for a machine number, starting at 1.</summary>
    internal static string Ipv6AddressOf(int number) => Ipv6Network + number.ToString(System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>Gives the bridge an IPv6 address too.</summary>
    internal void AddIpv6() => space.Ip($"addr add {Ipv6AddressOf(Clients)}/64 dev {Bridge} nodad");

    /// <summary>Creates a network namespace named after the machine, and connects it to the switch.</summary>
    /// <param name="machine">The machine's name.</param>
    /// <param name="address">The machine's address, or one of each IP family with a comma between.</param>
    public NetworkSpace Attach(string machine, string address)
    {
        lock (_lock)
        {
            new NetworkSpace(machine).Create();
            space.Ip($"link add {PortOf(machine)} type veth peer name eth0 netns {machine}",
                $"link set {PortOf(machine)} master {Bridge} up");
            NetworkSpace own = new(machine);
            own.Ip(["link set lo up", "link set eth0 up", .. address.Split(',').SelectMany(Configure)]);
            _machines.Add(machine);
            return own;
        }
    }

    /// <summary>Disconnects a machine and deletes its network namespace.</summary>
    public void Detach(string machine)
    {
        lock (_lock)
        {
            EndDelay(machine);
            _machines.Remove(machine);
            space.Ip($"link del {PortOf(machine)}"); // deletes both ends of the veth pair at once
            Tool.Run($"ip netns del {machine}");
        }
    }

    /// <summary>Replaces the partition rules between all machines in one nftables transaction.</summary>
    /// <param name="stops">Returns true if frames from the first machine to the second are to be dropped.</param>
    /// <param name="moreRules">Returns additional nftables rules for a machine and its bridge port.</param>
    public void Apply(Func<string, string, bool> stops, Func<string, string, IEnumerable<string>>? moreRules = null)
    {
        lock (_lock)
        {
            StringBuilder rules = new(
                "table bridge faults {}\ndelete table bridge faults\ntable bridge faults {\n  chain between {\n    type filter hook "
                    + "forward priority 0;\n");
            foreach ((string from, string to) in _machines.SelectMany(
                from => _machines.Where(to => to != from && stops(from, to)).Select(to => (from, to))))
            {
                rules.Append($"    iifname \"{PortOf(from)}\" oifname \"{PortOf(to)}\" drop\n");
            }

            foreach (string rule in moreRules is null ? [] : _machines.SelectMany(m => moreRules(m, PortOf(m))))
            {
                rules.Append("    ").Append(rule).Append('\n');
            }

            space.Nft(rules.Append("  }\n}\n").ToString());
        }
    }

    /// <summary>
    /// Delays all frames from and to a machine, with 25% jitter. Zero removes the delay. Call <see cref="Apply"/> afterwards, because the
    /// machine's bridge port changes.
    /// </summary>
    public void Delay(string machine, TimeSpan delay, Prng prng)
    {
        lock (_lock)
        {
            if (_delays.GetValueOrDefault(machine).Delay == delay)
            {
                return;
            }

            EndDelay(machine);
            if (delay > TimeSpan.Zero)
            {
                space.Ip($"link set {CableOf(machine)} nomaster promisc on");
                _delays[machine] = (delay, new FrameDelay(TapOf(machine), CableOf(machine), delay, prng, space));
                space.Ip($"link set {TapOf(machine)} master {Bridge} up");
            }
        }
    }

    /// <summary>Stops the threads and TAP interfaces that delay frames.</summary>
    public void Dispose()
    {
        foreach ((_, FrameDelay frames) in _delays.Values)
        {
            frames.Dispose();
        }
    }

    private static string[] Configure(string address) => address.Contains(':', StringComparison.Ordinal)
        ? [$"addr add {address}/64 dev eth0 nodad", $"route add default via {Ipv6AddressOf(Clients)}"]
        : [$"addr add {address}/24 dev eth0", $"route add default via {AddressOf(Clients)}"];

    private static string CableOf(string machine) => "v" + machine;

    private static string TapOf(string machine) => "t" + machine;

    private string PortOf(string machine) => _delays.ContainsKey(machine) ? TapOf(machine) : CableOf(machine);

    private void EndDelay(string machine)
    {
        if (_delays.Remove(machine, out (TimeSpan Delay, FrameDelay Frames) was))
        {
            was.Frames.Dispose();
            space.Ip($"link set {CableOf(machine)} master {Bridge} promisc off");
        }
    }
}
