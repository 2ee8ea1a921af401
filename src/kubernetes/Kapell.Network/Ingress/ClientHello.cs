using System.Buffers;

namespace Kapell.Network.Ingress;

/// <summary>Reads the server name (SNI) from the first bytes of a TLS connection.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ClientHello
{
    /// <summary>Finds the server name in the bytes that have arrived.</summary>
    /// <returns>Null if more bytes are needed; empty if the bytes have no server name.</returns>
    public static string? ServerName(ReadOnlySequence<byte> received) => Transport.Tls.ClientHello.ServerName(received);
}
