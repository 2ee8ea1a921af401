using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Servers;

/// <summary>
/// The protocol that admits one server. The machine uses its bootstrap token to create a certificate request with its own key. The first
/// request consumes the invitation, and the cluster's keys are encrypted to that key. The request itself is never signed.
/// </summary>
internal static class ServerInvitation
{
    /// <summary>The signerName of the joining servers' certificate requests.</summary>
    public const string Signer = "kapell.io/server";

    /// <summary>The annotation of a certificate request that holds the encrypted <see cref="ClusterState"/>, as base64.</summary>
    public const string Sealed = "kapell.io/cluster-state";

    /// <summary>The key in a bootstrap token's Secret that marks it as a server's invitation.</summary>
    public const string Mark = "kapell-server";

    /// <summary>The key in a bootstrap token's Secret that records which request used it, from where and when.</summary>
    private const string UsedBy = "kapell-used-by";

    /// <summary>
    /// The key in the user's extra info under which the API server records the source address of a bootstrap token's request.
    /// </summary>
    private const string AddressKey = "kapell.io/address";

    /// <summary>
    /// Consumes the invitation for a request. Returns the reason for a refusal, or null if the request may have the keys.
    /// </summary>
    /// <exception cref="StatusException">Another server was faster (a conflict), or the API server is unavailable.</exception>
    public static async Task<string?> TakeAsync(KubeClient client, KubeObject request, TimeProvider time, CancellationToken stopping)
    {
        const string Prefix = "system:bootstrap:";
        string user = request.Spec.Text("username");
        if (!user.StartsWith(Prefix, StringComparison.Ordinal)
            || !request.Spec.Items("groups").Any(static g => g.ToString() == JoinRights.NewServers))
        {
            return "only an invitation from kapell invite --control-plane makes a machine a server";
        }

        KubeObject secret;
        try
        {
            secret = await client.GetAsync(Resources.Secrets,
                new ObjectKey(BootstrapToken.Namespace, BootstrapToken.NamePrefix + user[Prefix.Length..]), stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return "the invitation was revoked";
        }

        string used = Value(secret, UsedBy);
        if (Value(secret, Mark).Length == 0)
        {
            return "the invitation is for worker nodes: kapell invite --control-plane makes one for a server";
        }

        if (used.Length > 0)
        {
            return used.Split(' ')[0] == request.Name ? null
                : $"the invitation was used already, {used[(used.IndexOf(' ', StringComparison.Ordinal) + 1)..]}";
        }

        string address = request.Spec.Get("extra").Items(AddressKey).FirstOrDefault() is { ValueKind: JsonValueKind.String } from
            ? from.ToString() : "an unknown address";
        JsonObject json = secret.ToNode();
        json["data"]![UsedBy] = Convert.ToBase64String(Encoding.UTF8.GetBytes(string.Create(
            CultureInfo.InvariantCulture, $"{request.Name} from {address} at {time.GetUtcNow().UtcDateTime:yyyy-MM-dd HH:mm:ss} UTC")));
        // The update is a compare-and-swap on the resourceVersion, so only one request consumes the invitation.
        await client.UpdateAsync(Resources.Secrets, secret.Key, json, stopping);
        return null;
    }

    public static string Seal(ClusterState state, KubeObject request)
    {
        System.Security.Cryptography.X509Certificates.CertificateRequest asked =
            System.Security.Cryptography.X509Certificates.CertificateRequest.LoadSigningRequestPem(
            Encoding.ASCII.GetString(GoBase64.Decode(request.Spec.Text("request"))), HashAlgorithmName.SHA256);
        using ECDiffieHellman key = asked.PublicKey.GetECDiffieHellmanPublicKey()
            ?? throw new CryptographicException("the request's key is not one of an elliptic curve");
        return Convert.ToBase64String(SealedBox.Seal(state.ToJson(), key.PublicKey, Encoding.ASCII.GetBytes(request.Name)));
    }

    public static ClusterState Open(string box, ECDsa key, string requestName)
    {
        using ECDiffieHellman own = ECDiffieHellman.Create(key.ExportParameters(includePrivateParameters: true));
        return ClusterState.FromJson(SealedBox.Open(GoBase64.Decode(box), own, Encoding.ASCII.GetBytes(requestName)));
    }

    private static string Value(KubeObject secret, string key) =>
        Encoding.UTF8.GetString(GoBase64.Decode(secret.Root.Get("data").Text(key)));
}
