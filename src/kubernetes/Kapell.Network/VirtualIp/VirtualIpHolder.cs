using System.Globalization;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Network.Proxy;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.VirtualIp;

/// <summary>
/// Assigns the virtual IP to this machine while it holds the lease. The address has a short lifetime, so the kernel removes it if the
/// process hangs. Two holders at once would break connections but lose no data: every API server serves all clients.
/// </summary>
internal sealed class VirtualIpHolder(IPAddress address, TimeProvider time, ILogger log)
{
    /// <summary>How long the kernel keeps the address after the last renewal.</summary>
    public static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(2);

    /// <summary>The longest delay with which the kernel removes an expired address.</summary>
    public static readonly TimeSpan KernelSlack = TimeSpan.FromSeconds(1.5);

    private static readonly TimeSpan RenewEvery = TimeSpan.FromMilliseconds(700);
    private static readonly TimeSpan AnnounceEvery = TimeSpan.FromSeconds(10);
    private volatile bool _isHolding;

    /// <summary>
    /// The lease timing. Holding ends at most <see cref="LeaderElectionOptions.RenewDeadline"/> after the last renewal, and the address
    /// expires before another server can acquire the lease.
    /// </summary>
    public static LeaderElectionOptions Lease { get; } = new()
    {
        Name = "kapell-virtual-ip", Identity = "", LeaseDuration = TimeSpan.FromSeconds(8), RenewDeadline = TimeSpan.FromSeconds(4),
        RetryPeriod = TimeSpan.FromSeconds(1),
    };

    /// <summary>Null for a holder that cannot know whether it is the cluster's only server.</summary>
    public (KeptAddress Kept, Func<bool> IsAlone)? Lone { get; init; }

    /// <summary>Gives up a kept address once another server has joined. A holder renews it meanwhile, with a lifetime.</summary>
    public async Task ReleaseWhenJoinedAsync(CancellationToken stopping)
    {
        while (true)
        {
            if (Lone is var (kept, isAlone) && !_isHolding && !isAlone())
            {
                await kept.ReleaseAsync(except: null, stopping);
            }

            await time.DelayAsync(Lease.RetryPeriod, stopping);
        }
    }

    /// <summary>Assigns, renews and announces the address until leadership ends, then removes it.</summary>
    public async Task HoldAsync(CancellationToken leading)
    {
        NetworkInterface? card = CardFor(address);
        if (card is null)
        {
            Log.VirtualIpHasNoNetwork(log, address.ToString());
            await time.DelayAsync(AnnounceEvery, leading);
            return; // release the lease: another server may be on that subnet
        }

        bool isIpv6 = address.AddressFamily == AddressFamily.InterNetworkV6;
        string[] own = [$"{address}/{(isIpv6 ? 128 : 32)}", "dev", card.Name];
        long announced = 0;
        bool isKept = false;
        _isHolding = true;
        try
        {
            while (true)
            {
                isKept = Keeps(own);
                string seconds = isKept ? "forever" : Lifetime.TotalSeconds.ToString(CultureInfo.InvariantCulture);

                // IPv6: nodad skips duplicate address detection (about 1 s), and preferred_lft 0 keeps the address out of source selection.
                string[] lifetime = ["valid_lft", seconds, "preferred_lft", .. isIpv6 ? (string[])["0", "nodad"] : [seconds]];
                await IpAsync(["address", "replace", .. own, .. lifetime], leading);
                if (announced == 0 || time.GetElapsedTime(announced) > AnnounceEvery)
                {
                    announced = time.GetTimestamp();
                    Announce(card);
                }

                await time.DelayAsync(RenewEvery, leading);
            }
        }
        finally
        {
            _isHolding = false;
            if (!isKept)
            {
                await IpAsync(["address", "delete", .. own], CancellationToken.None);
            }
        }
    }

    /// <summary>Returns the interface whose subnet contains the address, or null.</summary>
    internal static NetworkInterface? CardFor(IPAddress address) => NetworkInterface.GetAllNetworkInterfaces()
        .Where(static n => n.OperationalStatus == OperationalStatus.Up && n.NetworkInterfaceType != NetworkInterfaceType.Loopback)
        .FirstOrDefault(n => n.GetIPProperties().UnicastAddresses.Any(a => a.Address.AddressFamily == address.AddressFamily
            && !a.Address.Equals(address) && Network(a).Contains(address)));

    private static IPNetwork Network(UnicastIPAddressInformation own)
    {
        IEnumerable<byte> masked = own.Address.GetAddressBytes()
            .Select((b, i) => (byte)(b & (0xff00 >> Math.Clamp(own.PrefixLength - (8 * i), 0, 8))));
        return new IPNetwork(new IPAddress([.. masked]), own.PrefixLength);
    }

    private bool Keeps(string[] own)
    {
        if (Lone is not var (kept, isAlone) || !isAlone())
        {
            return false;
        }

        if (kept.Record(own) is { } fault)
        {
            Log.VirtualIpFailed(log, address.ToString(), $"it will end with this process, because it cannot be recorded: {fault}");
            return false;
        }

        return true;
    }

    private async Task IpAsync(string[] arguments, CancellationToken cancellation)
    {
        (int code, _, string errors) = await MachineProgram.RunAsync("ip", arguments, "", cancellation);
        if (code != 0 && !cancellation.IsCancellationRequested)
        {
            Log.VirtualIpFailed(log, address.ToString(), errors.Trim());
        }
    }

    /// <summary>Announces the address to the link, by gratuitous ARP or an IPv6 neighbor advertisement.</summary>
    private void Announce(NetworkInterface card)
    {
        try
        {
            if (address.AddressFamily == AddressFamily.InterNetworkV6)
            {
                NeighborAdvertisement.Send(card, address);
                return;
            }

            using Socket socket = new(AddressFamily.Packet, SocketType.Raw, ArpAnnouncement.Protocol);
            socket.SendTo(ArpAnnouncement.Frame(card.GetPhysicalAddress().GetAddressBytes(), address),
                new ArpAnnouncement.CardEndPoint(card.GetIPProperties().GetIPv4Properties().Index));
        }
        catch (SocketException e)
        {
            Log.VirtualIpFailed(log, address.ToString(), $"it is not announced, and neighbours find it later: {e.Message}");
        }
    }
}
