using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Traffic.Ingress;

/// <summary>Reads the optional header of HAProxy's PROXY protocol, version 1 or 2, at the start of a connection.</summary>
internal static class ProxyProtocol
{
    private const int LineBytesMax = 107, FixedBytes = 16, HeaderBytesMax = 4096;
    private const byte Local = 0x20, Proxied = 0x21, Tcp4 = 0x11, Tcp6 = 0x21;

    private static ReadOnlySpan<byte> TextSignature => "PROXY "u8;

    private static ReadOnlySpan<byte> BinarySignature => "\r\n\r\n\0\r\nQUIT\n"u8;

    /// <summary>Writes a header of version 1. Its destination repeats the source, because no reader of ours uses it.</summary>
    /// <param name="source">Null if the visitor is unknown.</param>
    public static byte[] HeaderFor(IPEndPoint? source)
    {
        string family = source?.AddressFamily == AddressFamily.InterNetwork ? "TCP4" : "TCP6";
        string what = source is null ? "UNKNOWN" : $"{family} {source.Address} {source.Address} {source.Port} {source.Port}";
        return Encoding.ASCII.GetBytes($"PROXY {what}\r\n");
    }

    /// <summary>Consumes the header, and gives the connection the address that it names.</summary>
    /// <returns>False if the header is invalid, or the peer stops within it.</returns>
    public static async Task<bool> AcceptAsync(ConnectionContext connection, TimeSpan timeout, TimeProvider time)
    {
        PipeReader input = connection.Transport.Input;
        using CancellationTokenSource silent = new(timeout, time);
        using CancellationTokenRegistration registration = silent.Token.Register(input.CancelPendingRead);
        while (true)
        {
            ReadResult read = await input.ReadAsync(CancellationToken.None);
            ReadOnlySequence<byte> start = read.Buffer.Slice(0, Math.Min(read.Buffer.Length, HeaderBytesMax));
            OperationStatus status = Parse(start.ToArray(), out int length, out IPEndPoint? source);
            if (status == OperationStatus.Done)
            {
                input.AdvanceTo(read.Buffer.GetPosition(length));
                connection.RemoteEndPoint = source ?? connection.RemoteEndPoint;
                return true;
            }

            input.AdvanceTo(read.Buffer.Start, read.Buffer.End);
            if (status == OperationStatus.InvalidData || read.IsCompleted || read.IsCanceled)
            {
                return false;
            }
        }
    }

    /// <param name="bytes">The first bytes of the connection.</param>
    /// <param name="length">The header's size; 0 if the connection has none.</param>
    /// <param name="source">Null for a connection of the proxy itself, such as a health check.</param>
    public static OperationStatus Parse(ReadOnlySpan<byte> bytes, out int length, out IPEndPoint? source)
    {
        (length, source) = (0, null);
        if (bytes.StartsWith(TextSignature))
        {
            return ParseText(bytes, ref length, ref source);
        }

        if (bytes.StartsWith(BinarySignature))
        {
            return bytes.Length < FixedBytes ? OperationStatus.NeedMoreData : ParseBinary(bytes, ref length, ref source);
        }

        return TextSignature.StartsWith(bytes) || BinarySignature.StartsWith(bytes) ? OperationStatus.NeedMoreData : OperationStatus.Done;
    }

    private static OperationStatus ParseText(ReadOnlySpan<byte> bytes, ref int length, ref IPEndPoint? source)
    {
        int end = bytes[..Math.Min(bytes.Length, LineBytesMax)].IndexOf("\r\n"u8);
        if (end < 0)
        {
            return bytes.Length < LineBytesMax ? OperationStatus.NeedMoreData : OperationStatus.InvalidData;
        }

        length = end + 2;
        string[] words = Encoding.ASCII.GetString(bytes[..end]).Split(' ');
        if (words is [_, "TCP4" or "TCP6", var from, _, var fromPort, _] && IPAddress.TryParse(from, out IPAddress? address)
            && ushort.TryParse(fromPort, CultureInfo.InvariantCulture, out ushort port))
        {
            source = new IPEndPoint(address, port);
            return OperationStatus.Done;
        }

        return words[1] == "UNKNOWN" ? OperationStatus.Done : OperationStatus.InvalidData;
    }

    private static OperationStatus ParseBinary(ReadOnlySpan<byte> bytes, ref int length, ref IPEndPoint? source)
    {
        (byte command, byte family) = (bytes[12], bytes[13]);
        length = FixedBytes + BinaryPrimitives.ReadUInt16BigEndian(bytes[14..]);
        if (length > HeaderBytesMax || command is not (Local or Proxied))
        {
            return OperationStatus.InvalidData;
        }

        if (bytes.Length < length)
        {
            return OperationStatus.NeedMoreData;
        }

        if (command == Local)
        {
            return OperationStatus.Done;
        }

        // The source's and the destination's address come first, then their ports.
        ReadOnlySpan<byte> body = bytes[FixedBytes..length];
        int size = family == Tcp4 ? 4 : 16;
        if (family is not (Tcp4 or Tcp6) || body.Length < 2 * (size + sizeof(ushort)))
        {
            return OperationStatus.InvalidData;
        }

        source = new IPEndPoint(new IPAddress(body[..size]), BinaryPrimitives.ReadUInt16BigEndian(body[(2 * size)..]));
        return OperationStatus.Done;
    }
}
