using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;

namespace Kapell.Cluster;

/// <summary>Queries this machine's capabilities, network addresses and processes.</summary>
internal static class HostFacts
{
    /// <summary>The overhead of VXLAN over IPv4 and over IPv6, and the smallest MTU with which a device has IPv6.</summary>
    private const int HeaderBytes = 50, Ipv6HeaderBytes = 70, Ipv6MtuMin = 1280;

    private static readonly string[] OfContainers = [ClusterLayout.BridgePrefix, ClusterLayout.TunnelPrefix, "veth", "cni", "docker",
        "br-"];

    /// <summary>The prefixes that the CNI's standard plugins, Calico and Cilium give to pods' devices.</summary>
    private static readonly string[] OfPods = ["veth", "cali", "lxc"];

    /// <summary>True in a user namespace, whose root has no capability for the whole machine.</summary>
    private static bool IsInUserNamespace =>
        File.Exists("/proc/self/uid_map") && !File.ReadAllText("/proc/self/uid_map").Contains($"{uint.MaxValue}", StringComparison.Ordinal);

    /// <summary>CAP_SYS_RESOURCE (bit 24) is needed for a negative oom_score_adj; some machines withhold it even from root.</summary>
    public static bool MayLowerOomScore()
    {
        string? line = File.ReadLines("/proc/self/status").FirstOrDefault(l => l.StartsWith("CapEff:", StringComparison.Ordinal));
        return line is not null && (Convert.ToUInt64(line["CapEff:".Length..].Trim(), 16) >> 24 & 1) == 1 && !IsInUserNamespace;
    }

    /// <summary>True if the machine has the outer end of a container's network device. After a reboot it has none.</summary>
    /// <param name="bridge">The bridge without which those devices are of other programs; null under another CNI.</param>
    public static bool MayHavePods(string? bridge)
    {
        string[] devices = [.. NetworkInterface.GetAllNetworkInterfaces().Select(static device => device.Name)];
        return (bridge is null || devices.Contains(bridge))
            && devices.Any(static device => OfPods.Any(prefix => device.StartsWith(prefix, StringComparison.Ordinal)));
    }

    /// <summary>The first address of an interface that is up and not a container device, or else the fallback.</summary>
    /// <param name="except">An address to skip, such as the virtual IP.</param>
    /// <param name="preferred">The interface to try first.</param>
    public static string NodeAddress(string fallback, string except = "", string preferred = "", bool isIpv6 = false) =>
        AddressOf(preferred, except, isIpv6) ?? Addresses(CardsToOthers(), isIpv6).FirstOrDefault(a => a != except) ?? fallback;

    /// <returns>The first address of an interface; null if it is missing, down or has none.</returns>
    public static string? AddressOf(string name, string except = "", bool isIpv6 = false) => name.Length == 0 ? null : Addresses(
        NetworkInterface.GetAllNetworkInterfaces().Where(n => n.Name == name && n.OperationalStatus != OperationalStatus.Down), isIpv6)
        .FirstOrDefault(a => a != except);

    /// <returns>A local address itself if a node can have it in the family; else one of its interface, or null.</returns>
    public static string? AddressBeside(string local, bool isIpv6)
    {
        if (!isIpv6 && !DualStack.HasIpv6(local))
        {
            return local;
        }

        IPAddress known = IPAddress.Parse(local);
        return Addresses(NetworkInterface.GetAllNetworkInterfaces()
            .Where(n => n.GetIPProperties().UnicastAddresses.Any(u => u.Address.Equals(known))), isIpv6)
            .OrderByDescending(a => a == local).FirstOrDefault();
    }

    /// <summary>
    /// The addresses that a node cannot have, because they are temporary (RFC 8981), duplicates, deprecated or still tentative.
    /// </summary>
    /// <param name="table">The lines of <c>/proc/net/if_inet6</c>.</param>
    internal static IEnumerable<IPAddress> Passing(IEnumerable<string> table)
    {
        const int Flags = 0x01 | 0x08 | 0x20 | 0x40; // IFA_F_TEMPORARY, DADFAILED, DEPRECATED and TENTATIVE
        return table.Select(static l => l.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .Where(static c => c.Length > 4 && (int.Parse(c[4], NumberStyles.HexNumber, CultureInfo.InvariantCulture) & Flags) != 0)
            .Select(static c => new IPAddress(Convert.FromHexString(c[0])));
    }

    private static IEnumerable<string> Addresses(IEnumerable<NetworkInterface> cards, bool isIpv6)
    {
        const string Table = "/proc/net/if_inet6";
        return cards.SelectMany(static c => c.GetIPProperties().UnicastAddresses).Select(static u => u.Address)
            .Where(a => a.AddressFamily == AddressFamily.InterNetworkV6 == isIpv6 && !IPAddress.IsLoopback(a) && !a.IsIPv6LinkLocal)
            .Except(isIpv6 && File.Exists(Table) ? Passing(File.ReadAllLines(Table)) : []).Select(static a => a.ToString())
            .Where(static a => !a.StartsWith("169.254.", StringComparison.Ordinal));
    }

    /// <summary>
    /// The MTU for pods: the smallest of this machine's interfaces with an address, which any path out then carries. It leaves
    /// room for the tunnel, so that TCP's segment size suits both ends, even if their machines' MTUs differ.
    /// </summary>
    public static int PodMtu(bool hasIpv6)
    {
        int least = CardsToOthers().Select(c => Addresses([c], isIpv6: false).Any() ? c.GetIPProperties().GetIPv4Properties().Mtu
            : hasIpv6 && Addresses([c], isIpv6: true).Any() ? c.GetIPProperties().GetIPv6Properties().Mtu : 0)
            .Where(static mtu => mtu > 0).DefaultIfEmpty(1500).Min();
        return hasIpv6 ? Math.Max(least - Ipv6HeaderBytes, Ipv6MtuMin) : least - HeaderBytes;
    }

    /// <summary>The broadcast address of each IPv4 network that this machine shares with others.</summary>
    public static IReadOnlyList<IPAddress> BroadcastAddresses() =>
    [
        .. CardsToOthers().SelectMany(static c => c.GetIPProperties().UnicastAddresses)
            .Where(static a => a.Address.AddressFamily == AddressFamily.InterNetwork && a.PrefixLength is > 0 and < 31)
            .Select(static a => new IPAddress(
                a.Address.GetAddressBytes().Zip(a.IPv4Mask.GetAddressBytes(), static (own, mask) => (byte)(own | ~mask)).ToArray()))
            .Distinct(),
    ];

    private static IEnumerable<NetworkInterface> CardsToOthers() => NetworkInterface.GetAllNetworkInterfaces().Where(static n =>
        n.OperationalStatus == OperationalStatus.Up && n.NetworkInterfaceType != NetworkInterfaceType.Loopback
        && !IsOfContainers(n.Name));

    /// <summary>True if a device's name shows that it leads to containers.</summary>
    public static bool IsOfContainers(string device) =>
        Array.Exists(OfContainers, prefix => device.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>The source address that this machine uses to reach a server.</summary>
    /// <exception cref="UpException">This machine has no route to the server.</exception>
    public static string AddressTowards(Uri server)
    {
        try
        {
            IPAddress target = Dns.GetHostAddresses(server.DnsSafeHost).MinBy(static a => a.AddressFamily != AddressFamily.InterNetwork)
                ?? throw new SocketException((int)SocketError.HostNotFound);
            using Socket socket = new(target.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Connect(target, server.Port); // a UDP connect only selects the route
            return ((IPEndPoint)socket.LocalEndPoint!).Address.ToString(); // a connected socket has a local endpoint
        }
        catch (SocketException e)
        {
            throw new UpException($"this machine has no route to {server.Authority}: {e.Message}",
                "check this machine's network and the cluster's address");
        }
    }

    /// <summary>
    /// True if the network interface exists. Does not read <c>/sys</c>, which may show the devices of another network namespace.
    /// </summary>
    // .NET's list of interfaces can throw while another process removes some, as the end of a pod does.
    public static bool HasInterface(string name) => OperatingSystem.IsLinux() ? Directory.Exists($"/proc/sys/net/ipv4/neigh/{name}")
        : NetworkInterface.GetAllNetworkInterfaces().Any(n => n.Name == name);

    /// <summary>True if an interface of this machine has the address.</summary>
    public static bool HasAddress(IPAddress address)
    {
        try
        {
            using Socket probe = new(address.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            probe.Bind(new IPEndPoint(address, 0));
            return true;
        }
        catch (SocketException e) when (e.SocketErrorCode is SocketError.AddressNotAvailable or SocketError.AddressFamilyNotSupported)
        {
            return false;
        }
    }

    /// <summary>Resident memory of a process in bytes; 0 if it has exited.</summary>
    public static long ResidentBytes(int pid)
    {
        try
        {
            if (!Platform.IsLinux)
            {
                using Process process = Process.GetProcessById(pid);
                return process.WorkingSet64;
            }

            string? line = File.ReadLines($"/proc/{pid}/status").FirstOrDefault(l => l.StartsWith("VmRSS:", StringComparison.Ordinal));
            return line is null ? 0 : long.Parse(line["VmRSS:".Length..].Replace("kB", "", StringComparison.Ordinal).Trim()) * 1024;
        }
        catch (Exception e) when (e is IOException or ArgumentException or InvalidOperationException)
        {
            return 0;
        }
    }

    /// <summary>The process that listens on a TCP port, as "process 123 (nginx)"; empty if it cannot be determined.</summary>
    public static string HolderOf(int port)
    {
        if (!Platform.IsLinux)
        {
            return "";
        }

        string wanted = $":{port:X4}";
        HashSet<string> inodes = [];
        foreach (string table in new[] { "/proc/net/tcp", "/proc/net/tcp6" }.Where(File.Exists))
        {
            foreach (string line in File.ReadLines(table).Skip(1))
            {
                string[] cells = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
                if (cells.Length > 9 && cells[1].EndsWith(wanted, StringComparison.Ordinal) && cells[3] == "0A")
                {
                    inodes.Add("socket:[" + cells[9] + "]");
                }
            }
        }

        foreach (string process in Directory.GetDirectories("/proc").Where(d => int.TryParse(Path.GetFileName(d), out _)))
        {
            try
            {
                if (Directory.GetFiles(process + "/fd").Any(f => File.ResolveLinkTarget(f, false) is { } t && inodes.Contains(t.Name)))
                {
                    return $"process {Path.GetFileName(process)} ({File.ReadAllText(process + "/comm").Trim()}){ClusterOf(process)}";
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The process has exited, or belongs to another user.
            }
        }

        return "";
    }

    /// <summary>Names the cluster whose data folder a process has locked; empty for any other process.</summary>
    private static string ClusterOf(string process)
    {
        foreach (string descriptor in Directory.GetFiles(process + "/fd"))
        {
            string? file = new FileInfo(descriptor).LinkTarget;
            if (Path.GetDirectoryName(file) is ['/', ..] folder && new ClusterLayout(folder) is var layout && layout.LockFile == file)
            {
                return File.Exists(layout.NameFile) ? $", the cluster {Path.GetFileName(folder)}" : $", the cluster in {folder}";
            }
        }

        return "";
    }
}
