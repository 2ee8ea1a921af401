using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// The content of a volume's Secret: the cluster's keys, and the facts that must outlive its Cluster. The manager makes it, so a kubeconfig
/// exists before the first start.
/// </summary>
/// <param name="Phrase">The recovery phrase of the backups.</param>
/// <param name="Token">The bearer token for <see cref="TenantState.Port"/>.</param>
/// <param name="User">The user and group ID of the pod and its files.</param>
internal sealed record TenantKeys(string Certificate, string Key, string Phrase, string Token, long User)
{
    /// <summary>The keys of the Secret, which are also the pod's environment variables.</summary>
    public const string CertificateName = "KAPELL_CA_CERT", KeyName = "KAPELL_CA_KEY", PhraseName = "KAPELL_PHRASE",
        TokenName = "KAPELL_TOKEN", HasDataName = "KAPELL_HAS_DATA", SpecName = "spec";

    /// <summary>The variable with the recovery phrase of <c>spec.from.volume</c>.</summary>
    public const string SourcePhraseName = "KAPELL_SOURCE_PHRASE";

    /// <summary>The entry of <c>spec.from.secret</c> with the backup's recovery phrase.</summary>
    public const string BackupPhraseName = "KAPELL_RECOVERY_PHRASE";

    /// <summary>The prefix of the group by which a kubeconfig's certificate names its <see cref="Generation"/>.</summary>
    public const string GenerationGroup = "kapell:credentials:";

    /// <summary>The number of replicas that may be members of the store.</summary>
    public int Replicas { get; init; } = 1;

    /// <summary>True from before the first member is removed until the claims of the removed ones are gone.</summary>
    public bool IsShrinking { get; init; }

    /// <summary>True once the cluster has served. Each start of a container reads this anew, unlike the pod's arguments.</summary>
    public bool HasData { get; init; }

    /// <summary>The default of <c>spec.nodeClaims</c>. False in a volume of an earlier release, whose nodes may lack claims.</summary>
    public bool RequiresNodeClaims { get; init; }

    /// <summary>The highest <c>spec.credentialsGeneration</c> so far, so that no restore brings a revoked kubeconfig back.</summary>
    public long Generation { get; init; }

    /// <summary>The Cluster's last spec as JSON, for a restore; empty in a volume of the former release.</summary>
    public string Spec { get; init; } = "";

    /// <summary>A digest of the CA, as in <c>status.authority</c>.</summary>
    public string Authority => TenantObjects.Digest(Certificate.Trim());

    /// <returns>Null if the Secret is missing or lacks an entry.</returns>
    public static TenantKeys? Find(KubeObject? secret)
    {
        if (secret is null)
        {
            return null;
        }

        string Entry(string name) => EntryOf(secret, name);
        long Number(string name) => long.TryParse(Entry(name), CultureInfo.InvariantCulture, out long number) ? number : 0;
        TenantKeys keys = new(Entry(CertificateName), Entry(KeyName), Entry(PhraseName), Entry(TokenName), Number("user"))
        {
            Replicas = Number("replicas") == 3 ? 3 : 1,
            IsShrinking = Entry("shrinking") == "true",
            HasData = Entry(HasDataName) == "true",
            RequiresNodeClaims = Entry("nodeClaims") == "true",
            Generation = Number("generation"),
            Spec = Entry(SpecName),
        };
        return keys.IsComplete ? keys : null;
    }

    public bool IsComplete =>
        this is { Certificate.Length: > 0, Key.Length: > 0, Phrase.Length: > 0, Token.Length: > 0, User: > 0 }
        && Token.All(char.IsAsciiLetterOrDigit);

    public static string EntryOf(KubeObject secret, string name) =>
        Encoding.UTF8.GetString(GoBase64.Decode(secret.Root.Get("data").Text(name)));

    public JsonObject ToData() => TenantObjects.SecretData(
        (CertificateName, Certificate),
        (KeyName, Key),
        (PhraseName, Phrase),
        (TokenName, Token),
        (HasDataName, HasData ? "true" : "false"),
        ("user", $"{User}"),
        ("replicas", $"{Replicas}"),
        ("shrinking", IsShrinking ? "true" : "false"),
        ("nodeClaims", RequiresNodeClaims ? "true" : "false"),
        ("generation", $"{Generation}"),
        (SpecName, Spec));

    public override string ToString() => $"keys of user {User}";
}
