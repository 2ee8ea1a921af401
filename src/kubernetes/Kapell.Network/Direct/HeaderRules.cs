using System.Buffers;
using System.Collections.Frozen;

namespace Kapell.Network.Direct;

/// <summary>Which headers a proxy may pass on.</summary>
internal static class HeaderRules
{
    private static readonly SearchValues<char> TokenCharacters =
        SearchValues.Create("!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");

    private static readonly SearchValues<char> ValueCharacters =
        SearchValues.Create([.. Enumerable.Range(0, 256).Where(static c => c is '\t' or (>= ' ' and not 127)).Select(static c => (char)c)]);

    /// <summary>The headers about one connection. They are those that YARP drops, so that both ways to a backend agree.</summary>
    public static FrozenSet<string> HopByHop { get; } = FrozenSet.Create(StringComparer.OrdinalIgnoreCase,
        "Connection", "Transfer-Encoding", "Keep-Alive", "Upgrade", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authentication-Info",
        "Proxy-Authorization", "Proxy-Features", "Proxy-Instruction", "Security-Scheme", "ALPN", "Close", "HTTP2-Settings", "TE",
        "Upgrade-Insecure-Requests", "Alt-Svc");

    public static bool IsValid(string name, string? value) =>
        name.Length > 0 && !name.AsSpan().ContainsAnyExcept(TokenCharacters) && !value.AsSpan().ContainsAnyExcept(ValueCharacters);
}
