namespace Kapell.Transport.Http2;

/// <summary>Detects a connection's protocol from its first bytes: HTTP/2 begins with "PRI ", which HTTP/1.1 and TLS never do.</summary>
internal static class FirstBytes
{
    public const int Count = 4;

    /// <summary>How long to wait for the first bytes. Silent clients are port scanners or forgotten idle connections.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    private static ReadOnlySpan<byte> Preface => "PRI "u8;

    /// <summary>Returns whether the bytes begin the HTTP/2 preface; null if more bytes are needed.</summary>
    /// <param name="first">At most <see cref="Count"/> bytes.</param>
    public static bool? AreHttp2(ReadOnlySpan<byte> first) =>
        !first.SequenceEqual(Preface[..first.Length]) ? false : first.Length == Count ? true : null;
}
