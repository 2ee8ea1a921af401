using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Upgrades;
using Kapell.Core.Tokens;

namespace Kapell.Cluster.Joining;

/// <summary>
/// Creates what a machine needs to join the cluster of a data folder: the ConfigMap cluster-info, the RBAC rules for joining, and a new
/// bootstrap token.
/// </summary>
internal sealed class Invitation(ClusterLayout layout, int securePort, NodeSettings settings, TimeProvider time)
{
    private const string TokenLetters = "abcdefghijklmnopqrstuvwxyz0123456789";
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(8); // how long a busy local API server may fail to answer

    /// <summary>How long to wait for the controllers and the API server to make the token usable.</summary>
    public TimeSpan PatienceMax { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>True if the token admits one server; false if it admits any number of worker nodes.</summary>
    public bool IsForServer { get; init; }

    /// <param name="server">The API server's URL for the other machine; null for the address of this node.</param>
    /// <param name="life">The lifetime of the token.</param>
    /// <exception cref="UpException">The API server refused a write, or the address cannot be used.</exception>
    public async Task<JoinCommandLine> MakeAsync(Uri? server, TimeSpan life, CancellationToken stopping)
    {
        using ClusterClient client = new(layout, "ca", "super-admin", securePort);
        using X509Certificate2 own = X509Certificate2.CreateFromPem(await File.ReadAllTextAsync(layout.PkiFile("apiserver.crt"), stopping));
        Uri known = await NodeServerAsync(client, own, stopping);
        server ??= known;
        if (!own.MatchesHostname(server.IdnHost))
        {
            throw new UpException($"the API server's certificate does not name {server.IdnHost}, so other machines would reject it at " +
                "that address", $"leave --server out for {known.Authority}");
        }

        string authorities = await File.ReadAllTextAsync(layout.PkiFile("ca.crt"), stopping);
        string hash = AuthorityHash.Of(SignerOf(own, authorities));
        await PrepareAsync(client, known, stopping);
        BootstrapToken token = NewToken();
        DateTimeOffset expires = time.GetUtcNow() + life;
        (bool made, string text) = await client.TryCreateAsync($"/api/v1/namespaces/{BootstrapToken.Namespace}/secrets",
            SecretOf(token, expires, IsForServer), stopping);
        Demand(made ? null : text);
        await UntilGoodAsync(token, hash, stopping);
        return new JoinCommandLine($"https://{server.Host}:{server.Port}", $"{token.Id}.{token.Secret}", hash,
            BootstrapToken.NamePrefix + token.Id, expires) { IsForServer = IsForServer };
    }

    /// <summary>Creates what every invitation needs, so that a token is enough from then on.</summary>
    /// <param name="server">The API server's URL in cluster-info.</param>
    public async Task PrepareAsync(ClusterClient client, Uri server, CancellationToken stopping)
    {
        Demand(await JoinRights.EnsureAsync(client, settings.Disabled, stopping));
        Demand(await EnsureInfoAsync(client, Description(server, await File.ReadAllTextAsync(layout.PkiFile("ca.crt"), stopping)),
            stopping));
    }

    public static BootstrapToken NewToken() => new(RandomNumberGenerator.GetString(TokenLetters, BootstrapToken.IdLength),
        RandomNumberGenerator.GetString(TokenLetters, BootstrapToken.SecretLength));

    private static void Demand(string? refusal)
    {
        if (refusal is not null)
        {
            throw new UpException($"the API server refused to store the invitation: {refusal.Trim()}",
                "kapell status shows whether the cluster is healthy");
        }
    }

    /// <summary>
    /// Finds this node's API server among the endpoints of the service <c>kubernetes</c>: the address that its certificate names.
    /// </summary>
    private async Task<Uri> NodeServerAsync(ClusterClient client, X509Certificate2 own, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            (bool isThere, string text) =
                await client.TryGetAsync("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", stopping);
            if (!isThere && !text.Contains("\"reason\":\"NotFound\"", StringComparison.Ordinal)
                && time.GetElapsedTime(began) > SilenceMax)
            {
                Demand(text);
            }

            JsonNode? slice = isThere ? JsonNode.Parse(text) : null;
            string[] servers =
            [
                .. (slice?["endpoints"]?.AsArray() ?? []).SelectMany(static e => e?["addresses"]?.AsArray() ?? [])
                    .Select(static a => (string?)a).OfType<string>(),
            ];
            if ((servers.FirstOrDefault(a => own.MatchesHostname(a)) ?? servers.FirstOrDefault()) is { } address)
            {
                return new UriBuilder(Uri.UriSchemeHttps, address, securePort).Uri;
            }

            // The API server writes its address a moment after its start.
            if (time.GetElapsedTime(began) > PatienceMax)
            {
                throw new UpException("the API server has not published its address in the service kubernetes",
                    "kapell status shows whether the cluster is healthy");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <summary>Finds the CA that issued a certificate. After a renewal that need not be the first CA in the file.</summary>
    private static X509Certificate2 SignerOf(X509Certificate2 certificate, string authorities)
    {
        X509Certificate2Collection all = [];
        all.ImportFromPem(authorities);
        string? signer = certificate.Extensions.OfType<X509AuthorityKeyIdentifierExtension>().FirstOrDefault()?.KeyIdentifier is { } id
            ? Convert.ToHexString(id.Span) : null;
        return all.FirstOrDefault(a => a.Extensions.OfType<X509SubjectKeyIdentifierExtension>().Any(e => e.SubjectKeyIdentifier == signer))
            ?? all[0];
    }

    /// <summary>The kubeconfig in cluster-info, as kubeadm writes it: one cluster without a name, and no user.</summary>
    private static string Description(Uri server, string authorities) => $"""
        apiVersion: v1
        kind: Config
        clusters:
        - name: ""
          cluster:
            server: {server.GetLeftPart(UriPartial.Authority)}
            certificate-authority-data: {Convert.ToBase64String(Encoding.ASCII.GetBytes(authorities))}

        """;

    /// <summary>
    /// Creates cluster-info, or updates it if the cluster has changed. The bootstrap signer controller then signs it again.
    /// </summary>
    private async Task<string?> EnsureInfoAsync(ClusterClient client, string description, CancellationToken stopping)
    {
        string path = $"/api/v1/namespaces/{ClusterInfo.Key.Namespace}/configmaps";
        JsonObject wanted = new() { [ClusterInfo.Content] = description, [NodeSettings.FileName] = settings.ToJson() };
        (bool good, string text) = await client.TryCreateAsync(path, new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "ConfigMap", ["metadata"] = new JsonObject { ["name"] = ClusterInfo.Key.Name },
            ["data"] = wanted.DeepClone(),
        }, stopping);
        if (good && JsonNode.Parse(text) is JsonObject there && there["metadata"] is JsonObject metadata
            && !wanted.All(w => JsonNode.DeepEquals(there["data"]?[w.Key], w.Value)))
        {
            metadata.Remove("resourceVersion"); // signatures may have been added since
            foreach (string order in (string[])[KeyUsers.StepKey, ProgramFolder.OrderKey])
            {
                wanted[order] = there["data"]?[order]?.DeepClone(); // keep the orders of a key rotation or upgrade
            }

            there["data"] = new JsonObject(wanted.Where(static w => w.Value is not null).Select(
                static w => KeyValuePair.Create(w.Key, w.Value?.DeepClone())));
            (good, text) = await client.TryReplaceAsync(path, there, stopping);
        }

        return good ? null : text;
    }

    public static JsonObject SecretOf(BootstrapToken token, DateTimeOffset expires, bool isForServer)
    {
        JsonObject data = new()
        {
            ["description"] = "Made by kapell invite.", ["token-id"] = token.Id, ["token-secret"] = token.Secret,
            ["expiration"] = expires.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss'Z'", CultureInfo.InvariantCulture),
            ["usage-bootstrap-authentication"] = "true", ["usage-bootstrap-signing"] = "true",
            ["auth-extra-groups"] = isForServer ? JoinRights.NewServers : JoinRights.Newcomers,
        };
        if (isForServer)
        {
            data[ServerInvitation.Mark] = "true";
        }

        return new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Secret", ["metadata"] = new JsonObject { ["name"] = BootstrapToken.NamePrefix + token.Id },
            ["type"] = BootstrapToken.SecretType,
            ["stringData"] = data,
        };
    }

    /// <summary>Retries token discovery, as the joining machine will run it, until it succeeds.</summary>
    private async Task UntilGoodAsync(BootstrapToken token, string hash, CancellationToken stopping)
    {
        Uri here = new($"https://127.0.0.1:{securePort}");
        long began = time.GetTimestamp();
        while (true)
        {
            try
            {
                await ClusterFinder.FindAsync(here, $"{token.Id}.{token.Secret}", hash, time, stopping);
                return;
            }
            catch (UpException e) when (time.GetElapsedTime(began) > PatienceMax)
            {
                throw new UpException($"the cluster does not accept the new token: {e.Why}",
                    $"if an older kapell started the cluster, stop it and start it again; else see "
                        + $"{Path.Combine(layout.Logs, "controller-manager.log")}");
            }
            catch (UpException)
            {
                // The bootstrap signer has not signed yet, or the authorizer has not seen the new bindings yet.
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }
}
