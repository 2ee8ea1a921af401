using System.Text;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Core.Tokens;

/// <summary>A bootstrap token, with which a new node joins. It is stored in the Secret <c>bootstrap-token-ID</c> in kube-system.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/cluster-bootstrap/token/api</remarks>
public sealed record BootstrapToken(string Id, string Secret)
{
    /// <summary>The namespace of bootstrap token Secrets.</summary>
    public const string Namespace = "kube-system";

    /// <summary>The prefix of a token Secret's name; the token ID follows it.</summary>
    public const string NamePrefix = "bootstrap-token-";

    /// <summary>The type of a bootstrap token Secret.</summary>
    public const string SecretType = "bootstrap.kubernetes.io/token";
    private const int ValueMax = 1024;

    /// <summary>The number of characters in the token's public ID.</summary>
    public const int IdLength = 6;

    /// <summary>The number of characters in the token's secret part.</summary>
    public const int SecretLength = 16;

    /// <summary>True if the token may authenticate to the API server (usage-bootstrap-authentication).</summary>
    public bool MayAuthenticate { get; private init; }

    /// <summary>True if the token may sign the cluster-info ConfigMap (usage-bootstrap-signing).</summary>
    public bool MaySign { get; private init; }

    /// <summary>The additional groups that the token authenticates as (auth-extra-groups).</summary>
    public IReadOnlyList<string> ExtraGroups { get; private init; } = [];

    /// <summary>The expiration time; null if the token never expires.</summary>
    public DateTimeOffset? Expires { get; private init; }

    /// <summary>True if the token has expired at the given time.</summary>
    public bool IsExpired(DateTimeOffset now) => Expires is { } until && now >= until;

    /// <summary>Reads a token from its Secret.</summary>
    /// <returns>Null if the Secret is not a bootstrap token, or its name does not match the token ID.</returns>
    public static BootstrapToken? Of(KubeObject secret)
    {
        string id = Value(secret, "token-id"), word = Value(secret, "token-secret");
        if (secret.Root.Text("type") != SecretType || id.Length == 0 || word.Length == 0 || secret.Name != NamePrefix + id)
        {
            return null;
        }

        string expiration = Value(secret, "expiration");
        return new BootstrapToken(id, word)
        {
            MayAuthenticate = Value(secret, "usage-bootstrap-authentication") == "true",
            MaySign = Value(secret, "usage-bootstrap-signing") == "true",
            ExtraGroups = Value(secret, "auth-extra-groups").Split(',', StringSplitOptions.RemoveEmptyEntries),
            // Fail closed: a token with an unparsable expiration is treated as expired.
            Expires = expiration.Length == 0 ? null : KubeTime.TryParse(expiration, out DateTimeOffset until) ? until
                : DateTimeOffset.MinValue,
        };
    }

    /// <summary>Parses the text form <c>ID.SECRET</c>. The result has no usages, groups or expiration.</summary>
    /// <returns>Null if the text is malformed.</returns>
    public static BootstrapToken? Parse(string text) =>
        text.Length == IdLength + 1 + SecretLength && text[IdLength] == '.'
            && text.Remove(IdLength, 1).All(static c => char.IsAsciiDigit(c) || char.IsAsciiLetterLower(c))
            ? new BootstrapToken(text[..IdLength], text[(IdLength + 1)..])
            : null;

    private static string Value(KubeObject secret, string key)
    {
        byte[] buffer = new byte[ValueMax];
        return GoBase64.TryDecode(secret.Root.Get("data").Text(key), buffer, out int length)
            ? Encoding.UTF8.GetString(buffer, 0, length) : "";
    }

    /// <summary>The token's public ID, without the secret.</summary>
    public override string ToString() => $"BootstrapToken {{ Id = {Id} }}";
}
