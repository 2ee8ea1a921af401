using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Tokens;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Cluster.Joining;

/// <summary>
/// Token discovery for a joining machine. Reads the ConfigMap cluster-info without TLS verification and checks its signature with the
/// bootstrap token. Then reads it again over a connection that is verified with the CA in it.
/// </summary>
internal static class ClusterFinder
{
    private const string InviteAgain = "run kapell invite on a machine of the cluster, and use the command that it prints";
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(10), AskEvery = TimeSpan.FromMilliseconds(500);

    /// <param name="server">The API server, <c>https://HOST:PORT</c>.</param>
    /// <param name="token">The bootstrap token, <c>ID.SECRET</c>.</param>
    /// <param name="authorityHash"><c>sha256:HEX</c> of the CA's public key. Empty: any CA that the token signs is trusted.</param>
    /// <param name="serverName">See <see cref="JoinRequest.ServerName"/>.</param>
    /// <param name="patience">For how long a server that is silent or busy is asked again.</param>
    /// <exception cref="UpException">The cluster cannot be reached, does not know the token, or is another one.</exception>
    public static async Task<ClusterFacts> FindAsync(Uri server, string token, string authorityHash, TimeProvider time,
        CancellationToken stopping, string serverName = "", TimeSpan patience = default)
    {
        if (!server.IsAbsoluteUri || server.Scheme != Uri.UriSchemeHttps)
        {
            throw new UpException($"\"{server}\" is not the https URL of an API server", "write it like https://192.0.2.10:6443");
        }

        BootstrapToken word = BootstrapToken.Parse(token)
            ?? throw new UpException("the token does not have the form ID.SECRET (6 and 16 letters and digits)", InviteAgain);
        if (authorityHash.Length > 0 && !AuthorityHash.IsWellFormed(authorityHash))
        {
            throw new UpException($"\"{authorityHash}\" is not a CA hash", "write it like sha256: and 64 hexadecimal digits");
        }

        string place = server.GetLeftPart(UriPartial.Authority);
        RestConfig config = new() { Server = new Uri(place), Timeout = AnswerMax, TlsServerName = serverName };
        KubeObject said = await ReadAsync(config with { InsecureSkipTlsVerify = true }, patience, time, stopping);
        X509Certificate2Collection authorities = Authorities(Checked(said, word, place), place);
        if (authorityHash.Length > 0)
        {
            // Trust only the CA that the hash names: an attacker with a stolen token could have published others.
            authorities = [.. authorities.Where(a => AuthorityHash.Names(authorityHash, a))];
            if (authorities.Count == 0)
            {
                throw new UpException($"the cluster at {place} has another CA than {authorityHash}",
                    "is it the right address? If the cluster was made anew, " + InviteAgain);
            }
        }

        KubeObject info = await ReadAsync(config with { Authorities = authorities, BearerToken = token }, patience, time, stopping);
        NodeSettings settings = NodeSettings.Read(info.Root.Get("data").Text(NodeSettings.FileName))
            ?? throw new UpException($"the cluster at {place} publishes no pod and service CIDRs in cluster-info", InviteAgain);
        return new ClusterFacts(place, Authorities(info, place).ExportCertificatePems() + "\n", settings) { ServerName = serverName };
    }

    /// <summary>Returns cluster-info if the token's signature on it is valid, and throws otherwise.</summary>
    private static KubeObject Checked(KubeObject info, BootstrapToken token, string server) => ClusterInfo.IsSigned(info, token) switch
    {
        true => info,
        false => throw new UpException($"the secret of token {token.Id} does not match the one in the cluster at {server}",
            "copy the whole command again, or " + InviteAgain),
        null => throw new UpException($"the cluster at {server} does not know token {token.Id}, or it has expired", InviteAgain),
    };

    /// <summary>Parses the CA certificates in cluster-info.</summary>
    public static X509Certificate2Collection Authorities(KubeObject info, string server)
    {
        X509Certificate2Collection authorities = [];
        try
        {
            JsonNode? kubeconfig = YamlToJson.Convert(Encoding.UTF8.GetBytes(info.Root.Get("data").Text(ClusterInfo.Content)), out _);
            string data = kubeconfig is null ? ""
                : KubeObject.From(kubeconfig).Root.Items("clusters").FirstOrDefault().Get("cluster").Text("certificate-authority-data");
            authorities.ImportFromPem(Encoding.UTF8.GetString(GoBase64.Decode(data)));
        }
        catch (Exception e) when (e is StatusException or JsonException or FormatException or CryptographicException)
        {
            throw new UpException($"cluster-info of the cluster at {server} cannot be read: {e.Message}", InviteAgain);
        }

        return authorities.Count > 0 ? authorities
            : throw new UpException($"cluster-info of the cluster at {server} has no CA certificate", InviteAgain);
    }

    private static async Task<KubeObject> ReadAsync(RestConfig config, TimeSpan patience, TimeProvider time, CancellationToken stopping)
    {
        string server = config.Server.GetLeftPart(UriPartial.Authority);
        try
        {
            return await ReadPatientlyAsync(config, patience, time, stopping);
        }
        catch (StatusException e) when (e.Code == 401 && config.BearerToken.Length > 0)
        {
            throw new UpException($"the API server at {server} does not accept the token: it has expired, or it is only for signing",
                InviteAgain);
        }
        catch (StatusException e) when (e.Code is 401 or 403 or 404)
        {
            // cluster-info and anonymous access to it exist only after the first kapell invite.
            throw new UpException($"the cluster at {server} has no open invitation: {e.Message}", InviteAgain);
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.SecureConnectionError && !config.InsecureSkipTlsVerify)
        {
            throw new UpException($"the server at {server} does not prove that it belongs to the cluster: {e.GetBaseException().Message}",
                "use an address that the server's certificate names, such as the one that kapell invite prints; is the time right on both "
                    + "machines?");
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException or JsonException)
        {
            throw new UpException($"no API server answers at {server}: {e.GetBaseException().Message}",
                "is the address right, does kapell up run there, and is the port open in the firewall?");
        }
    }

    /// <summary>A server that is busy, or whose store is between two leaders, answers a later request.</summary>
    private static async Task<KubeObject> ReadPatientlyAsync(
        RestConfig config, TimeSpan patience, TimeProvider time, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            try
            {
                using KubeClient client = new(config, time);
                return await client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping);
            }
            catch (Exception e) when (e is TimeoutException or StatusException { Code: 429 or >= 500 }
                && time.GetElapsedTime(began) < patience)
            {
                await time.DelayAsync(AskEvery, stopping);
            }
        }
    }
}
