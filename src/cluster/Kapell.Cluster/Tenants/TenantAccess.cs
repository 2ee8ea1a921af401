using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Component.Pki;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Cluster.Tenants;

/// <summary>The API server's settings from <c>spec.oidc</c>, <c>spec.apiServer</c> and <c>spec.credentialsGeneration</c>.</summary>
internal sealed class TenantAccess(TenantSettings settings, TenantEgress egress)
{
    /// <summary>The prefix of OIDC users and groups, so that no issuer can name <c>system:masters</c>.</summary>
    private const string OidcPrefix = "oidc:";

    private static readonly (string Field, string Flag, string Unit)[] Numbers =
    [
        ("eventTtlMinutes", "event-ttl", "m"),
        ("maxRequestsInflight", "max-requests-inflight", ""),
        ("maxMutatingRequestsInflight", "max-mutating-requests-inflight", ""),
        ("requestTimeoutSeconds", "request-timeout", "s"),
        ("serviceAccountTokenMaxHours", "service-account-max-token-expiration", "h"),
    ];

    private long _generation = Math.Max(settings.Spec.Long("credentialsGeneration"), SavedGeneration(settings));
    private CancellationTokenSource _rotated = new();
    private bool _isUnsaved;

    /// <summary>The generation of the kubeconfigs that are accepted; 0 before the first rotation.</summary>
    public long Generation => Volatile.Read(ref _generation);

    /// <summary>The reason why OIDC tokens cannot be checked; null if none is known.</summary>
    public string? Fault { get; private set; }

    private JsonElement Oidc => settings.Spec.Get("oidc");

    private string IssuerAuthority => Oidc.Text("certificateAuthority");

    private string AuthorityFile => settings.Layout.ConfFile("oidc-ca.crt");

    public ClusterOptions Apply(ClusterOptions options)
    {
        JsonElement server = settings.Spec.Get("apiServer");
        IEnumerable<(string Name, string Value)> numbers =
            Numbers.Where(n => server.Has(n.Field)).Select(n => (n.Flag, $"{server.Long(n.Field)}{n.Unit}"));
        IEnumerable<ComponentFlag> flags = numbers.Concat(OidcFlags()).Select(static f => new ComponentFlag("apiserver", f.Name, f.Value));
        return options with
        {
            AdmissionPlugins = [.. server.Items("admissionPlugins").Select(static plugin => plugin.ToString())],
            RuntimeConfig = server.Bool("betaApis") ? ["api/beta=true"] : [],
            ComponentFlags = [.. options.ComponentFlags, .. flags],
        };
    }

    public void WriteFiles()
    {
        if (IssuerAuthority.Length > 0)
        {
            Directory.CreateDirectory(settings.Layout.Conf);
            PrivateFile.WritePublic(AuthorityFile, Encoding.ASCII.GetBytes(IssuerAuthority), durable: false);
        }
    }

    /// <summary>Refuses the kubeconfigs from before the last rotation.</summary>
    public string? RevocationOf(CertificateSubject subject)
    {
        long generation = Generation;
        bool isRevoked = generation > 0 && IsOfKubeconfig(subject)
            && !subject.Organizations.Contains($"{TenantKeys.GenerationGroup}{generation}");
        return isRevoked ? "this kubeconfig was revoked; ask for a new one" : null;
    }

    /// <summary>Returns a token that the next rotation cancels, unless the certificate is a node's or a component's.</summary>
    public CancellationToken WhenRevoked(CertificateSubject subject) => IsOfKubeconfig(subject) ? _rotated.Token : default;

    /// <summary>Rotates without a restart, which would interrupt the applications. Calls must not overlap.</summary>
    public void Rotate(long generation)
    {
        if (generation > Generation)
        {
            Volatile.Write(ref _generation, generation);
            Interlocked.Exchange(ref _rotated, new CancellationTokenSource()).Cancel();
            _isUnsaved = true;
        }

        // A container that restarts has the pod's first settings again. If this write fails, the manager gets no confirmation.
        if (_isUnsaved)
        {
            Directory.CreateDirectory(settings.Layout.Conf);
            PrivateFile.Write(GenerationFile(settings), Encoding.ASCII.GetBytes($"{Generation}"));
            _isUnsaved = false;
        }
    }

    public async ValueTask<Stream> ConnectToIssuerAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        try
        {
            Stream issuer = await egress.ConnectAsync(context, cancellation);
            Fault = null;
            return issuer;
        }
        catch (IOException e)
        {
            Fault = "oidc: " + e.Message;
            throw;
        }
    }

    private static string GenerationFile(TenantSettings settings) => settings.Layout.ConfFile("credentials-generation");

    private static long SavedGeneration(TenantSettings settings) =>
        File.Exists(GenerationFile(settings)) ? long.Parse(File.ReadAllText(GenerationFile(settings))) : 0;

    // An administrator's certificate of the former release names no generation.
    private static bool IsOfKubeconfig(CertificateSubject subject) => subject.Organizations.Any(static group =>
        group == ClusterUsers.Administrators || group.StartsWith(TenantKeys.GenerationGroup, StringComparison.Ordinal));

    private static bool HasCertificates(string pem)
    {
        try
        {
            X509Certificate2Collection certificates = [];
            certificates.ImportFromPem(pem);
            return certificates.Count > 0;
        }
        catch (CryptographicException)
        {
            return false;
        }
    }

    /// <summary>A setting that would stop the API server turns OIDC off instead.</summary>
    private List<(string Name, string Value)> OidcFlags()
    {
        if (!settings.Spec.Has("oidc"))
        {
            return [];
        }

        bool isIssuerValid = Uri.TryCreate(Oidc.Text("issuerUrl"), UriKind.Absolute, out Uri? issuer)
            && !issuer.Host.EndsWith(".svc.cluster.local", StringComparison.Ordinal);
        if (!isIssuerValid || (IssuerAuthority.Length > 0 && !HasCertificates(IssuerAuthority)))
        {
            Fault = $"spec.oidc.{(isIssuerValid ? "certificateAuthority" : "issuerUrl")} is invalid, so no OIDC token is accepted";
            return [];
        }

        return
        [
            ("oidc-issuer-url", Oidc.Text("issuerUrl")),
            ("oidc-client-id", Oidc.Text("clientId")),
            ("oidc-username-claim", Oidc.Text("usernameClaim")),
            ("oidc-username-prefix", OidcPrefix),
            ("oidc-groups-claim", Oidc.Text("groupsClaim")),
            ("oidc-groups-prefix", OidcPrefix),
            ("oidc-signing-algs", "RS256,ES256"),
            ("oidc-ca-file", IssuerAuthority.Length > 0 ? AuthorityFile : ""),
        ];
    }
}
