using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Transport.Tokens;

namespace Kapell.Cluster.Keys;

/// <summary>The long-lived tokens of service accounts. Unlike a pod's, nothing renews them when their signing key is retired.</summary>
internal sealed class SecretTokens(KubeClient client, ClusterLayout layout)
{
    private static readonly ListOptions OfType = new() { FieldSelector = "type=kubernetes.io/service-account-token" };
    private static readonly GroupVersionResource Reviews = new("authentication.k8s.io", "v1", "tokenreviews");

    public async Task<IReadOnlyList<KubeObject>> ListAsync(CancellationToken stopping) =>
        (await client.ListAsync(Resources.Secrets, "", OfType, stopping)).Items;

    /// <summary>Empties each dead token, so that the token controller issues a new one. A repetition leaves those alone.</summary>
    /// <returns>The fault that names the Secrets which keep a dead token; null if there is none.</returns>
    public async Task<UpException?> ReissueAsync(Action<string> say, CancellationToken stopping)
    {
        List<string> kept = [];
        foreach (KubeObject secret in await ListAsync(stopping))
        {
            try
            {
                string token = Encoding.ASCII.GetString(GoBase64.Decode(secret.Root.Get("data").Text("token")));
                if (IsOwnWithOtherKey(secret, token) && !await IsAcceptedAsync(token, stopping))
                {
                    JsonObject emptied = new() { ["data"] = new JsonObject { ["token"] = null, ["ca.crt"] = null } };
                    await client.MergeAsync(Resources.Secrets, secret.Key, emptied, stopping);
                    say($"the Secret {secret.Key} gets a new token; give that to whoever has a copy of the former one");
                }
            }
            catch (Exception e) when (e is StatusException || Polling.IsTransient(e, stopping))
            {
                kept.Add($"{secret.Key} ({e.Message})");
            }
        }

        return kept.Count == 0 ? null : new UpException(
            "these Secrets keep a token that this cluster refuses (if it is a copy, the original accepts it): "
                + string.Join(", ", kept),
            "delete each, and create it again without its data");
    }

    /// <summary>Any other value may be how a person revoked the token. The same key would issue the very same token again.</summary>
    private bool IsOwnWithOtherKey(KubeObject secret, string token)
    {
        using AsymmetricAlgorithm key = PemKey.Read(File.ReadAllText(layout.PkiFile("sa.key")));
        return Jwt.TryParse(token) is { } parsed && parsed.KeyId != new TokenKey(key).Id
            && parsed.Claims.Text("kubernetes.io/serviceaccount/namespace") == secret.Namespace
            && parsed.Claims.Text("kubernetes.io/serviceaccount/secret.name") == secret.Name;
    }

    /// <summary>Asks the API server, which may trust further keys.</summary>
    private async Task<bool> IsAcceptedAsync(string token, CancellationToken stopping)
    {
        JsonObject review = new() { ["spec"] = new JsonObject { ["token"] = token } };
        return (await client.CreateAsync(Reviews, "", review, stopping)).Status.Bool("authenticated");
    }
}
