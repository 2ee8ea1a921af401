using System.Security.Cryptography;

namespace Kapell.Consul.Text;

/// <summary>The IDs of nodes, sessions, events and tokens: 128 unpredictable bits, without a version.</summary>
internal static class Uuid
{
    public static string New() => Of(RandomNumberGenerator.GetBytes(16));

    public static string Of(ReadOnlySpan<byte> bytes) => new Guid(bytes, bigEndian: true).ToString();

    public static bool IsValid(string text) => text.Length == 36 && Guid.TryParseExact(text, "D", out _);
}
