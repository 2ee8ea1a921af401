using System.Security.Cryptography.X509Certificates;

namespace Kapell.Client;

/// <summary>The address, credentials and limits with which a <see cref="KubeClient"/> connects to an API server.</summary>
public sealed record RestConfig
{
    /// <summary>The API server's address, such as <c>https://127.0.0.1:6443</c>; a path in it is kept as a prefix.</summary>
    public required Uri Server { get; init; }

    /// <summary>The CAs trusted for the server's certificate. Null uses the system's trust store.</summary>
    public X509Certificate2Collection? Authorities { get; init; }

    /// <summary>The client certificate with its private key, or null.</summary>
    public X509Certificate2? ClientCertificate { get; init; }

    /// <summary>A bearer token; <see cref="BearerTokenFile"/> wins over it, as in client-go.</summary>
    public string BearerToken { get; init; } = "";

    /// <summary>A file with a bearer token, read again every minute: projected tokens rotate.</summary>
    public string BearerTokenFile { get; init; } = "";

    /// <summary>
    /// A callback that supplies the bearer token for each request, overriding the token and the token file. Must not block.
    /// </summary>
    public Func<string>? BearerTokenSource { get; init; }

    /// <summary>The user for HTTP basic authentication; empty for none.</summary>
    public string Username { get; init; } = "";

    /// <summary>The password of <see cref="Username"/>.</summary>
    public string Password { get; init; } = "";

    /// <summary>
    /// The program that supplies credentials if the configuration has no others; null for none. A client with the caller's handler runs it
    /// only if that handler is from <see cref="KubeClient.OpenTransport"/>.
    /// </summary>
    public ExecPlugin? Exec { get; init; }

    /// <summary>An <c>http</c>, <c>https</c> or <c>socks5</c> proxy, with its user and password if it has any; null for none.</summary>
    public Uri? Proxy { get; init; }

    /// <summary>The identity to act as on every request; null for that of the credentials.</summary>
    public ImpersonationConfig? Impersonate { get; init; }

    /// <summary>Checks the server's certificate against this name instead of the host in <see cref="Server"/>.</summary>
    public string TlsServerName { get; init; } = "";

    /// <summary>Accepts any server certificate. Never combined with <see cref="Authorities"/>.</summary>
    public bool InsecureSkipTlsVerify { get; init; }

    /// <summary>The <c>User-Agent</c> header, from which the API server derives the default field manager.</summary>
    public string UserAgent { get; init; } = $"kapell/{KubernetesVersion.Plain} (linux/amd64)";

    /// <summary>The client-side rate limit in requests per second. 0, the default, sets no limit.</summary>
    public double Qps { get; init; }

    /// <summary>The burst size of the <see cref="Qps"/> rate limit. The default is 10.</summary>
    public int Burst { get; init; } = 10;

    /// <summary>How long one request other than a watch may take. The server's own limit is 60 s.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(65);

    /// <summary>The namespace of the kubeconfig's context, <c>default</c> when it names none.</summary>
    public string Namespace { get; init; } = "default";

    /// <summary>Returns a copy with another user agent, such as <c>kube-controller-manager/v1.37.0 ... job-controller</c>.</summary>
    public RestConfig WithUserAgent(string component) => this with { UserAgent = component };

    /// <summary>The configuration for a log, without the token and the password.</summary>
    public override string ToString() =>
        $"RestConfig {{ Server = {Server.GetComponents(UriComponents.HttpRequestUrl, UriFormat.UriEscaped)}, Namespace = {Namespace}, "
        + $"ClientCertificate = {ClientCertificate?.Subject}, BearerTokenFile = {BearerTokenFile}, Username = {Username}, "
        + $"Impersonate = {Impersonate?.User}, InsecureSkipTlsVerify = {InsecureSkipTlsVerify}, UserAgent = {UserAgent} }}";
}
