using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Certificates;

/// <summary>
/// The kubelet's connection to the API server, with TLS bootstrap and client certificate rotation. Clients can be created before the first
/// certificate exists, so static pods run meanwhile: on a control plane node, they include the API server that issues it.
/// </summary>
internal sealed class ApiConnection : IDisposable
{
    private const string UserAgent = $"kubelet/{KubernetesVersion.Plain} (linux/amd64)";

    private readonly ApiAccess _access;
    private readonly TimeProvider _time;
    private readonly ILoggerFactory _logs;
    private readonly Func<RestConfig, HttpMessageHandler> _open;
    private readonly SigningRequests _requests;
    private readonly CertificateStore _store;
    private readonly CertificateRotation? _rotation;
    private readonly SwitchingHandler _handler = new();
    private readonly RestConfig _anonymous; // the server's address and CAs, without credentials
    private readonly RestConfig _shared; // the configuration of all clients; the certificate comes from _handler
    private RestConfig? _own; // null until the bootstrap is done; only RunAsync changes it
    private bool _lacksKubeconfig;

    /// <param name="open">Creates the HTTP handler for a client configuration.</param>
    /// <exception cref="KubeconfigException">Neither kubeconfig can be used.</exception>
    public ApiConnection(
        ApiAccess access, string nodeName, Func<RestConfig, HttpMessageHandler> open, TimeProvider time, Prng random, ILoggerFactory logs)
    {
        (_access, _time, _logs, _open) = (access, time, logs, open);
        ILogger log = logs.CreateLogger("Kapell.Kubelet");
        _requests = new SigningRequests(nodeName, [], time);
        _store = new CertificateStore(access.CertificateDir, "kubelet-client");
        _own = LoadOwn(log);
        _lacksKubeconfig = _own is null;
        RestConfig any = _own ?? Kubeconfig.LoadRestConfig(access.BootstrapKubeconfig);
        _anonymous = new RestConfig
        {
            Server = any.Server, Authorities = any.Authorities, TlsServerName = any.TlsServerName, Proxy = any.Proxy,
            InsecureSkipTlsVerify = any.InsecureSkipTlsVerify, UserAgent = UserAgent, Impersonate = _own?.Impersonate,
        };
        _rotation = access.RotatesCertificate || _own is null ? new CertificateRotation(_store, time, random, log) : null;
        _shared = _rotation is null || _own is { ClientCertificate: null } ? any.WithUserAgent(UserAgent) : _anonymous;

        // A stored certificate is newer than one that the kubeconfig embeds.
        if (_rotation?.Current is { } stored && IsValid(stored))
        {
            Use(stored);
        }
        else if (_own is not null)
        {
            _handler.Use(open(_own));
        }
    }

    /// <summary>The rotation of the client certificate; null if rotation is off.</summary>
    public CertificateRotation? Rotation => _access.RotatesCertificate ? _rotation : null;

    /// <param name="limited">True to apply <c>--kube-api-qps</c>; false for heartbeats, which must not queue behind other requests.</param>
    public KubeClient NewClient(bool limited) =>
        new(limited ? _shared with { Qps = _access.Qps, Burst = _access.Burst } : _shared, _handler, _time, _logs);

    /// <summary>Requests and renews the certificate as the flags ask; ends only when cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        if (_rotation is not null && (_access.RotatesCertificate || _own is null))
        {
            await _rotation.RunAsync(RequestAsync, Use, once: !_access.RotatesCertificate, cancellation);
        }

        await Task.Delay(Timeout.InfiniteTimeSpan, _time, cancellation);
    }

    public void Dispose() => _handler.Dispose();

    private bool IsValid(X509Certificate2 certificate) => _time.GetUtcNow() < certificate.NotAfter;

    // kubeadm always passes a bootstrap kubeconfig but deletes it after the join, so the file is read only when needed.
    private RestConfig? LoadOwn(ILogger log)
    {
        bool canBootstrap = File.Exists(_access.BootstrapKubeconfig);
        try
        {
            RestConfig own = Kubeconfig.LoadRestConfig(_access.Kubeconfig);
            return canBootstrap && own.ClientCertificate is { } certificate && !IsValid(certificate)
                ? throw new KubeconfigException("its client certificate has expired") : own;
        }
        catch (KubeconfigException e) when (canBootstrap)
        {
            Log.Bootstrapping(log, _access.Kubeconfig, e.Message, _access.BootstrapKubeconfig);
            return null;
        }
        catch (KubeconfigException e) when (_access.BootstrapKubeconfig.Length > 0)
        {
            throw new KubeconfigException($"{e.Message}; and there is no {_access.BootstrapKubeconfig} to request a certificate with");
        }
    }

    private async Task<(string, string)> RequestAsync(CancellationToken cancellation)
    {
        bool bootstraps = _own is null || (_own.ClientCertificate is { } own && !IsValid(own) && File.Exists(_access.BootstrapKubeconfig));
        RestConfig config = (bootstraps ? Kubeconfig.LoadRestConfig(_access.BootstrapKubeconfig) : _own!).WithUserAgent(UserAgent);
        using HttpMessageHandler handler = _open(config);
        using KubeClient client = new(config, handler, _time, _logs);
        return await _requests.RequestAsync(client, cancellation);
    }

    private void Use(X509Certificate2 certificate)
    {
        if (_lacksKubeconfig)
        {
            AtomicFile.Write(_access.Kubeconfig, Encoding.UTF8.GetBytes(KubeconfigText()));
            _lacksKubeconfig = false;
        }

        _own = _anonymous with { ClientCertificate = certificate };
        _handler.Use(_open(_own));
    }

    // The cluster, user and context have the same names as in upstream's generated kubeconfig.
    private string KubeconfigText()
    {
        static string Quoted(string text) => JsonValue.Create(text).ToJsonString();
        string trust = _anonymous.Authorities is { } authorities
            ? "certificate-authority-data: " + Convert.ToBase64String(Encoding.ASCII.GetBytes(authorities.ExportCertificatePems() + "\n"))
            : "insecure-skip-tls-verify: " + (_anonymous.InsecureSkipTlsVerify ? "true" : "false");
        string proxy = _anonymous.Proxy is { } url ? "\n    proxy-url: " + Quoted(url.OriginalString) : "";
        return $"""
            apiVersion: v1
            kind: Config
            current-context: default-context
            clusters:
            - name: default-cluster
              cluster:
                server: {_anonymous.Server.AbsoluteUri.TrimEnd('/')}
                tls-server-name: {Quoted(_anonymous.TlsServerName)}
                {trust}{proxy}
            contexts:
            - name: default-context
              context:
                cluster: default-cluster
                namespace: default
                user: default-auth
            users:
            - name: default-auth
              user:
                client-certificate: {Quoted(_store.CurrentFile)}
                client-key: {Quoted(_store.CurrentFile)}

            """;
    }
}
