using System.Diagnostics;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster;

/// <summary>Queries this machine's capabilities, network addresses and processes.</summary>
internal static class HostFacts
{
    private static readonly string[] OfContainers = [ClusterLayout.BridgePrefix, ClusterLayout.TunnelPrefix, "veth", "cni", "docker",
        "br-"];

    /// <summary>CAP_SYS_RESOURCE (bit 24) is needed for a negative oom_score_adj; some machines withhold it even from root.</summary>
    public static bool MayLowerOomScore()
    {
        string? line = File.ReadLines("/proc/self/status").FirstOrDefault(l => l.StartsWith("CapEff:", StringComparison.Ordinal));
        return line is not null && (Convert.ToUInt64(line["CapEff:".Length..].Trim(), 16) >> 24 & 1) == 1;
    }

    /// <summary>The first IPv4 address of an interface that is up and not a container device, or else the fallback.</summary>
    /// <param name="except">An address to skip, such as the virtual IP.</param>
    /// <param name="preferred">The interface to try first.</param>
    public static string NodeAddress(string fallback, string except = "", string preferred = "") =>
        AddressOf(preferred, except) ?? FirstAddress(CardsToOthers(), except) ?? fallback;

    /// <returns>The first IPv4 address of an interface; null if it is missing, down or has none.</returns>
    public static string? AddressOf(string name, string except = "") => name.Length == 0 ? null : FirstAddress(
        NetworkInterface.GetAllNetworkInterfaces().Where(n => n.Name == name && n.OperationalStatus != OperationalStatus.Down), except);

    private static string? FirstAddress(IEnumerable<NetworkInterface> cards, string except) =>
        cards.SelectMany(static c => c.GetIPProperties().UnicastAddresses).Select(static u => u.Address)
            .Where(static a => a.AddressFamily == AddressFamily.InterNetwork && !IPAddress.IsLoopback(a)).Select(static a => a.ToString())
            .FirstOrDefault(a => !a.StartsWith("169.254.", StringComparison.Ordinal) && a != except);

    /// <summary>
    /// The MTU for pods: the smallest of this machine's interfaces with an IPv4 address, which any path out then carries.
    /// </summary>
    public static int PodMtu() => CardsToOthers().Where(static c => FirstAddress([c], "") is not null)
        .Select(static c => c.GetIPProperties().GetIPv4Properties().Mtu).Where(static mtu => mtu > 0).DefaultIfEmpty(1500).Min();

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
        && !Array.Exists(OfContainers, prefix => n.Name.StartsWith(prefix, StringComparison.Ordinal)));

    /// <summary>The source address that this machine uses to reach a server.</summary>
    /// <exception cref="UpException">This machine has no route to the server.</exception>
    public static string AddressTowards(Uri server)
    {
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            socket.Connect(server.DnsSafeHost, server.Port); // a UDP connect only selects the route
        }
        catch (SocketException e)
        {
            throw new UpException($"this machine has no route to {server.Authority}: {e.Message}",
                "check this machine's network and the cluster's address");
        }

        return ((IPEndPoint)socket.LocalEndPoint!).Address.ToString(); // a connected socket has a local endpoint
    }

    /// <summary>
    /// True if the network interface exists. Does not read <c>/sys</c>, which may show the devices of another network namespace.
    /// </summary>
    public static bool HasInterface(string name) => NetworkInterface.GetAllNetworkInterfaces().Any(n => n.Name == name);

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
                    return $"process {Path.GetFileName(process)} ({File.ReadAllText(process + "/comm").Trim()})";
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The process has exited, or belongs to another user.
            }
        }

        return "";
    }
}
