using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Component.Pki;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Hosting;

/// <summary>
/// The content of a hosted cluster's Secret of keys. The manager makes it, so a kubeconfig exists before the first start.
/// </summary>
/// <param name="Phrase">The recovery phrase of the backups.</param>
/// <param name="Token">The bearer token for <see cref="TenantState.Port"/>.</param>
/// <param name="User">The user and group ID of the pod and its files.</param>
internal sealed record TenantKeys(string Certificate, string Key, string Phrase, string Token, long User)
{
    /// <summary>The keys of the Secret, which are also the pod's environment variables.</summary>
    public const string CertificateName = "KAPELL_CA_CERT", KeyName = "KAPELL_CA_KEY", PhraseName = "KAPELL_PHRASE",
        TokenName = "KAPELL_TOKEN";

    /// <summary>The variable with the recovery phrase of <c>spec.from</c>.</summary>
    public const string SourcePhraseName = "KAPELL_SOURCE_PHRASE";

    private const string UserName = "user", ReplicasName = "replicas";

    /// <summary>The number of members with which the volume's store was founded.</summary>
    public int Replicas { get; init; } = 1;

    public static TenantKeys New(TimeProvider time)
    {
        using CertificateAuthority authority = CertificateAuthority.Create("kapell-ca", ECDsa.Create(ECCurve.NamedCurves.nistP256), time);
        return new TenantKeys(authority.Certificate.ExportCertificatePem() + "\n", authority.KeyPem, RecoveryPhrase.New(),
            RandomNumberGenerator.GetHexString(32), RandomNumberGenerator.GetInt32(1_000_000, 2_000_000_000));
    }

    /// <exception cref="HostingException">An entry is missing.</exception>
    public static TenantKeys Read(KubeObject secret)
    {
        string Entry(string name) =>
            EntryOf(secret, name) is { Length: > 0 } text ? text : throw Damaged(secret.Name, $"{name} is missing");
        return new TenantKeys(Entry(CertificateName), Entry(KeyName), Entry(PhraseName), Entry(TokenName),
            int.TryParse(Entry(UserName), CultureInfo.InvariantCulture, out int user) && user > 0 ? user
                : throw Damaged(secret.Name, $"{UserName} is not a number above 0"))
        { Replicas = EntryOf(secret, ReplicasName) == "3" ? 3 : 1 };
    }

    public static string EntryOf(KubeObject secret, string name) =>
        Encoding.UTF8.GetString(Convert.FromBase64String(secret.Root.Get("data").Text(name)));

    public JsonObject ToData() => new()
    {
        [CertificateName] = Certificate,
        [KeyName] = Key,
        [PhraseName] = Phrase,
        [TokenName] = Token,
        [UserName] = $"{User}",
        [ReplicasName] = $"{Replicas}",
    };

    /// <summary>Issues the administrator's kubeconfig, for a year.</summary>
    public string Kubeconfig(HostedCluster cluster, string endpoint, TimeProvider time)
    {
        try
        {
            ECDsa key = ECDsa.Create();
            key.ImportFromPem(Key);
            using X509Certificate2 certificate = X509Certificate2.CreateFromPem(Certificate);
            using CertificateAuthority authority = CertificateAuthority.Load(certificate, key, time);
            (string own, string ownKey) = authority.Issue(
                new("kubernetes-admin", [ClusterUsers.Administrators], CertificateUse.Client, []));
            string context = $"{cluster.Name}.{cluster.Object.Namespace}";
            return KubeconfigText.Of("admin." + context, [(context, endpoint)], Certificate, own, ownKey, cluster.ServerName);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw Damaged(cluster.Volume, e.Message);
        }
    }

    public override string ToString() => $"keys of user {User}";

    private static HostingException Damaged(string secret, string why) =>
        new($"the Secret {secret} is damaged: {why}; put it back from a copy");
}
