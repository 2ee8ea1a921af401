using System.Text;

namespace Kapell.Core.Nodes;

/// <summary>
/// The protocol by which a node lets an API server connect to it. The node upgrades a GET of <see cref="Path"/>, and waits. The server
/// sends lines, and the node answers each. An empty line is a ping. After <c>ADDRESS:PORT</c> and the answer <see cref="Connected"/> the
/// connection carries the bytes of that target; any other answer is the reason why the node could not connect.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class TunnelProtocol
{
    /// <summary>The API server's path.</summary>
    public const string Path = "/kapell/tunnel";

    /// <summary>The value of the Upgrade header.</summary>
    public const string Upgrade = "kapell-tunnel";

    /// <summary>The answer after which the target's bytes follow.</summary>
    public const string Connected = "ok";

    /// <summary>The length limit of a line.</summary>
    public const int LineBytesMax = 256;

    /// <summary>The period of the pings, which also keep a NAT's mapping alive.</summary>
    public static TimeSpan PingEvery { get; } = TimeSpan.FromSeconds(20);

    /// <summary>Encodes a line, and cuts it to the limit.</summary>
    public static byte[] Line(string text) => [.. Encoding.ASCII.GetBytes(text.ReplaceLineEndings(" ")).Take(LineBytesMax), (byte)'\n'];
}
