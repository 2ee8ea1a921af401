using System.Net.Security;
using Grpc.Core.Interceptors;

namespace Kapell.Etcd.Client;

/// <summary>The endpoints, credentials and timeouts of an <see cref="EtcdClient"/>. Certificates and keys are PEM files.</summary>
public sealed record EtcdClientOptions
{
    /// <summary>The <c>http://</c> or <c>https://</c> client URLs of the store's members, in order of preference.</summary>
    public required IReadOnlyList<string> Endpoints { get; init; }

    /// <summary>
    /// True discovers the store's other voting members, uses them while none of <see cref="Endpoints"/> serves, and returns to the first
    /// endpoint as soon as it serves again. Members of another Kapell cluster than the first endpoint's refuse this client.
    /// </summary>
    public bool FollowMembers { get; init; }

    /// <summary>The file with the authorities that sign the members' certificates. Empty: the system's trusted authorities.</summary>
    public string CaFile { get; init; } = "";

    /// <summary>The file with the client certificate and its intermediates. Empty: no client certificate.</summary>
    public string CertFile { get; init; } = "";

    /// <summary>The file with the private key of <see cref="CertFile"/>.</summary>
    public string KeyFile { get; init; } = "";

    /// <summary>How long one attempt to connect may take. The default is 5 seconds.</summary>
    public TimeSpan DialTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long one read or write may take, with all its retries. The default is 20 seconds.</summary>
    public TimeSpan CallTimeout { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>
    /// True retries a call until <see cref="CallTimeout"/> while no member is reachable, as etcd's Go client does. False fails after two
    /// rounds over the endpoints. Either way a write is repeated only if it cannot have reached the store.
    /// </summary>
    public bool WaitForReady { get; init; }

    /// <summary>The etcd user to log in as. Empty: no login. The client logs in again when its token expires.</summary>
    public string User { get; init; } = "";

    /// <summary>The password of <see cref="User"/>. <see cref="ToString"/> leaves it out.</summary>
    public string Password { get; init; } = "";

    /// <summary>False for a client whose calls all have deadlines, and that is replaced after a failure. It then has no timer.</summary>
    internal bool SendsPings { get; init; } = true;

    /// <summary>Creates a cheaper way to an endpoint for calls on keys and for watches. The client disposes it.</summary>
    internal Func<Uri, SslClientAuthenticationOptions, Interceptor>? Shortcut { get; init; }

    /// <summary>
    /// Reads a connection string: URLs with commas between them, or <c>Endpoints=https://a:2379,https://b:2379;CaFile=ca.pem</c> with the
    /// names of this type's properties. Durations are written as <c>5s</c>. <see cref="WaitForReady"/> is true unless the string says no.
    /// </summary>
    /// <exception cref="FormatException">A setting is unknown or has a wrong value; the message names it.</exception>
    public static EtcdClientOptions Parse(string connectionString)
    {
        ArgumentNullException.ThrowIfNull(connectionString);
        return ConnectionString.Parse(connectionString);
    }

    /// <summary>The options for a log, without the password.</summary>
    public override string ToString() =>
        $"EtcdClientOptions {{ Endpoints = {string.Join(',', Endpoints)}, FollowMembers = {FollowMembers}, CaFile = {CaFile}, "
        + $"CertFile = {CertFile}, KeyFile = {KeyFile}, DialTimeout = {DialTimeout}, CallTimeout = {CallTimeout}, "
        + $"WaitForReady = {WaitForReady}, User = {User} }}";
}
