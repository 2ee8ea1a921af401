using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Node.Named;

/// <summary>A port of this machine that leads to a port of a node.</summary>
/// <param name="Node">The worker's number, or 0 for the server.</param>
internal sealed partial record PortMapping(IPEndPoint Listen, int NodePort, bool IsUdp, int Node)
{
    /// <param name="text"><c>[ADDRESS:]PORT:NODEPORT[/udp]</c>. The port 0 is a free one.</param>
    /// <exception cref="FlagException">The text has another form.</exception>
    public static PortMapping Parse(string text, int node)
    {
        GroupCollection parts = Form().Match(text).Groups;
        string address = parts["address"].Success ? parts["address"].Value : "127.0.0.1";
        if (!IPAddress.TryParse(address, out IPAddress? listen) || !address.AsSpan().ContainsAny('.', ':')
            || !ushort.TryParse(parts["port"].Value, CultureInfo.InvariantCulture, out ushort port)
            || !ushort.TryParse(parts["target"].Value, CultureInfo.InvariantCulture, out ushort target) || target == 0)
        {
            throw new FlagException($"--port \"{text}\": write it like 8080:80, 0.0.0.0:8080:30080 or 5353:30053/udp");
        }

        return new PortMapping(new IPEndPoint(listen, port), target, parts["protocol"].Value == "udp", node);
    }

    /// <summary>True if the other mapping leads to the same place, and its port is this one's, taken, or only for root.</summary>
    public bool Replaces(PortMapping other) =>
        this with { Listen = other.Listen } == other && (Listen.Equals(other.Listen) || !other.CanOpen());

    private bool CanOpen()
    {
        try
        {
            using Socket probe = new(Listen.AddressFamily, IsUdp ? SocketType.Dgram : SocketType.Stream, ProtocolType.Unspecified);
            probe.Bind(Listen);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    [GeneratedRegex(@"^((?<address>.+):)?(?<port>[0-9]+):(?<target>[0-9]+)(/(?<protocol>tcp|udp))?\z")]
    private static partial Regex Form();
}
