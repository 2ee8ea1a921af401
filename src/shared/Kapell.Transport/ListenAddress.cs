using System.Globalization;
using System.Net;
using System.Text;
using Kapell.Base;

namespace Kapell.Transport;

/// <summary>
/// A listen URL, parsed without DNS: an IP address or localhost with a port (0: any free one), or the path of a Unix domain socket.
/// </summary>
/// <remarks>etcd: client/pkg/types/urls.go, server/embed/config.go</remarks>
internal sealed record ListenAddress(bool IsTls, IReadOnlyList<EndPoint> EndPoints)
{
    private const int SocketPathMax = 107; // The size of sun_path without its terminating zero.

    /// <summary>Validates a member URL, which needs a port and no path. Returns etcd's error text, or null for a valid URL.</summary>
    /// <remarks>etcd: client/pkg/types/urls.go NewURLs</remarks>
    public static string? WrongWith(string url)
    {
        if (SocketPath(url) is not null)
        {
            return null;
        }

        if (InvalidPort(url) is { } port)
        {
            return $"address {port}: invalid port: {url}";
        }

        if (!Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) || uri.Scheme is not ("http" or "https"))
        {
            return $"URL scheme must be http, https, unix, or unixs: {url}";
        }

        ReadOnlySpan<char> authority = url.AsSpan(url.IndexOf("://", StringComparison.Ordinal) + 3);
        int end = authority.IndexOfAny('/', '?', '#');
        authority = end < 0 ? authority : authority[..end];
        return authority.LastIndexOf(':') <= authority.LastIndexOf(']') ? $"URL address does not have the form \"host:port\": {url}"
            : uri.AbsolutePath != "/" || url.EndsWith('/') ? $"URL must not contain a path: {url}"
            : null;
    }

    // Checks the port separately, because Uri rejects such a URL without naming the port.
    private static string? InvalidPort(string url)
    {
        int scheme = url.IndexOf("://", StringComparison.Ordinal);
        if (scheme < 0 || url[..scheme] is not ("http" or "https"))
        {
            return null;
        }

        string authority = url[(scheme + 3)..].Split('/', '?', '#')[0];
        int colon = authority.LastIndexOf(':');
        string port = authority[(colon + 1)..];
        return colon <= authority.LastIndexOf(']') || port.Length == 0
            || ushort.TryParse(port, NumberStyles.None, CultureInfo.InvariantCulture, out _) ? null : port;
    }

    /// <exception cref="FlagException">The URL is not a valid listen URL.</exception>
    public static ListenAddress Parse(string url)
    {
        if (SocketPath(url) is { } path)
        {
            if (Encoding.UTF8.GetByteCount(path) > SocketPathMax)
            {
                throw new FlagException(
                    $"the path of a socket to listen on has at most {SocketPathMax} bytes ({url}); a path from the working directory may "
                        + $"be shorter");
            }

            return new ListenAddress(url.StartsWith("unixs:", StringComparison.Ordinal), [new UnixEndPoint(path)]);
        }

        if (!Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) || uri.Scheme is not ("http" or "https") || uri.Port < 0
            || uri.AbsolutePath != "/")
        {
            throw new FlagException($"URL \"{url}\" to listen on must be http or https with an address and a port");
        }

        if (IPAddress.TryParse(uri.Host.Trim('[', ']'), out IPAddress? address))
        {
            return new ListenAddress(uri.Scheme == "https", [new IPEndPoint(address, uri.Port)]);
        }

        // Host names other than localhost are refused, because their addresses can change.
        // etcd: server/embed/config.go
        return uri.Host == "localhost"
            ? new ListenAddress(uri.Scheme == "https", [new IPEndPoint(IPAddress.Loopback, uri.Port)])
            : throw new FlagException($"expected IP in URL for binding ({url})");
    }

    /// <summary>
    /// Returns the socket path of a Unix URL, or null for other URLs. <c>unix://dir/name:1</c> is the relative path <c>dir/name:1</c>.
    /// </summary>
    public static string? SocketPath(string url)
    {
        string? path = url.StartsWith("unix://", StringComparison.Ordinal) ? url["unix://".Length..]
            : url.StartsWith("unixs://", StringComparison.Ordinal) ? url["unixs://".Length..]
            : null;
        return path is { Length: > 0 } ? path : null;
    }
}

/// <summary>A Unix domain socket endpoint that compares by absolute path.</summary>
internal sealed class UnixEndPoint(string path) : EndPoint
{
    /// <summary>The path as given. A relative path may fit the kernel's length limit where the absolute one does not.</summary>
    public string Name => path;

    /// <summary>The absolute path.</summary>
    public string Path { get; } = System.IO.Path.GetFullPath(path);

    public override bool Equals(object? obj) => obj is UnixEndPoint other && other.Path == Path;

    public override int GetHashCode() => Path.GetHashCode(StringComparison.Ordinal);

    public override string ToString() => Path;
}
