using System.Security.Cryptography;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Random UUIDs (RFC 9562, version 4) from blocks of secure random bytes. <c>Guid.NewGuid</c> makes a system call for each.
/// </summary>
internal static class Uuids
{
    private const int UuidBytes = 16;

    [ThreadStatic]
    private static Memory<byte> _unused;

    public static string Next()
    {
        Memory<byte> block = _unused.IsEmpty ? RandomNumberGenerator.GetBytes(64 * UuidBytes) : _unused;
        _unused = block[UuidBytes..];
        Span<byte> bytes = block.Span[..UuidBytes];
        bytes[6] = (byte)((bytes[6] & 0x0f) | 0x40); // version
        bytes[8] = (byte)((bytes[8] & 0x3f) | 0x80); // variant
        return new Guid(bytes, bigEndian: true).ToString();
    }
}
