using System.Text;
using Kapell.Base;

namespace Kapell.Client;

/// <summary>The identity that a client acts as instead of its own: a kubeconfig's <c>as</c> fields.</summary>
/// <param name="User">The user name (<c>as</c>).</param>
public sealed record ImpersonationConfig(string User)
{
    private const string Prefix = "Impersonate-";

    /// <summary>The user's UID (<c>as-uid</c>); may be empty.</summary>
    public string Uid { get; init; } = "";

    /// <summary>The user's groups (<c>as-groups</c>).</summary>
    public IReadOnlyList<string> Groups { get; init; } = [];

    /// <summary>The user's extra attributes (<c>as-user-extra</c>).</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<string>> Extra { get; init; } = new Dictionary<string, IReadOnlyList<string>>();

    /// <summary>
    /// The <see cref="SocketsHttpHandler.RequestHeaderEncodingSelector"/> of a handler that sends impersonated requests. Without it, a
    /// request with several groups fails. The handler of <see cref="KubeClient.OpenTransport"/> has it.
    /// </summary>
    public static Encoding? SelectHeaderEncoding(string header, HttpRequestMessage request)
    {
        ArgumentNullException.ThrowIfNull(header);
        return header.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase) ? new HeaderLines(header) : null;
    }

    /// <summary>Sets the request's <c>Impersonate-*</c> headers, and removes any that it had.</summary>
    /// <remarks>
    /// The API server needs one header line for each group, but .NET joins all values of a header with commas. So a request with several
    /// values in one header is sent with HTTP/1.1, where the header's encoding can begin new lines.
    /// </remarks>
    /// <exception cref="InvalidOperationException">The identity has no user name, or a value has a control character.</exception>
    public void ApplyTo(HttpRequestMessage request)
    {
        if (Fault() is { } fault)
        {
            throw new InvalidOperationException("cannot impersonate: " + fault);
        }

        foreach (string name in request.Headers.Select(static h => h.Key).ToArray())
        {
            if (name.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase))
            {
                request.Headers.Remove(name);
            }
        }

        foreach (IGrouping<string, string> header in Headers().ToLookup(static h => h.Name, static h => h.Value,
            StringComparer.OrdinalIgnoreCase))
        {
            request.Headers.Add(Prefix + header.Key, string.Join(HeaderLines.Separator, header));
            if (header.Count() > 1)
            {
                (request.Version, request.VersionPolicy) = (System.Net.HttpVersion.Version11, HttpVersionPolicy.RequestVersionExact);
            }
        }
    }

    /// <summary>The reason why this identity cannot be sent, or null. A server ignores an empty user name.</summary>
    internal string? Fault() => string.IsNullOrWhiteSpace(User) ? "uid, groups or user-extra are requested without impersonating a user"
        : Headers().Any(static h => h.Value.Any(static c => char.IsControl(c) || c == HeaderLines.Separator))
        ? "a value has a control character" : null;

    private IEnumerable<(string Name, string Value)> Headers() =>
    [
        ("User", User), .. Uid.Length > 0 ? new[] { ("Uid", Uid) } : [], .. Groups.Select(static g => ("Group", g)),
        .. Extra.SelectMany(static e => e.Value.Select(v => ("Extra-" + Uri.EscapeDataString(e.Key), v))),
    ];
}
