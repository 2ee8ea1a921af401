using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Machinery;

namespace Kapell.Consul.Login;

/// <summary>An auth method that asks a Kubernetes API server about a token. An empty <c>Config</c> means that of -kubeconfig.</summary>
internal sealed class KubernetesMethod : IMethodConfig
{
    public const string Type = "kubernetes";
    private const string NameAnnotation = "consul.hashicorp.com/service-name";
    private static readonly TimeSpan ReviewTimeout = TimeSpan.FromSeconds(10);
    private static readonly GroupVersionResource TokenReviews = new("authentication.k8s.io", "v1", "tokenreviews");
    private readonly string? _host, _authority, _reviewerToken;

    public KubernetesMethod(AuthMethod method)
    {
        Fields config = new([method.Config], isConfiguration: false, "Config.");
        string? host = config.OptionalText("Host");
        _host = host is null || host.Contains("://", StringComparison.Ordinal) ? host : "https://" + host;
        _authority = config.OptionalText("CACert");
        _reviewerToken = config.OptionalText("ServiceAccountJWT")?.Trim();
        config.RefuseUnread();
    }

    public static JsonElement EmptyConfig { get; } = JsonElement.Parse("{}");

    public bool IsForOwnCluster => (_host ?? _authority ?? _reviewerToken) is null;

    public string[] Variables { get; } = ["serviceaccount.namespace", "serviceaccount.name", "serviceaccount.uid"];

    public string[] Selectors => Variables;

    /// <summary>Creates the method for the cluster of -kubeconfig. It grants nothing without a binding rule.</summary>
    public static void CreateIfMissing(Draft draft)
    {
        if (draft.State[Keys.AuthMethods + Type] is null)
        {
            draft.PutRecord(Keys.AuthMethods + Type, new AuthMethod(Type, Type, "", "The cluster of -kubeconfig", null, "", EmptyConfig));
        }
    }

    public void Validate()
    {
        if (IsForOwnCluster)
        {
            return;
        }

        ConsulException.ThrowIf(!JwtMethod.IsHttpUrl(_host), "Invalid Auth Method: Config.Host is required, as a URL or HOST:PORT");
        ConsulException.ThrowIf(Authorities().Count == 0, "Invalid Auth Method: Config.CACert is required, as PEM");
        ConsulException.ThrowIf(_reviewerToken is null || _reviewerToken.Any(static c => c is <= ' ' or > '~'),
            "Invalid Auth Method: Config.ServiceAccountJWT is required, as one line");
    }

    /// <summary>Returns the service account that a token belongs to, as the map serviceaccount.</summary>
    /// <param name="ownCluster">The client of -kubeconfig; null without that flag.</param>
    /// <exception cref="ConsulException">The token is refused, or the API server cannot judge it.</exception>
    public async Task<JsonObject> AcceptAsync(string bearer, KubeClient? ownCluster, TimeProvider time)
    {
        using KubeClient? configured = IsForOwnCluster ? null
            : new(new RestConfig { Server = new Uri(_host!), Authorities = Authorities(), BearerToken = _reviewerToken! }, time);
        KubeClient client = configured ?? ownCluster
            ?? throw new ConsulException("the auth method has no Config.Host, and the leader has no -kubeconfig; give it to every server");
        using CancellationTokenSource late = new(ReviewTimeout, time);
        try
        {
            return new JsonObject { ["serviceaccount"] = await ReviewAsync(client, bearer, late.Token) };
        }
        catch (Exception e) when (e is not ConsulException)
        {
            string reason = late.IsCancellationRequested ? "no answer in time" : e.GetBaseException().Message;
            throw new ConsulException(
                $"Kubernetes has not reviewed the token: {reason}. The auth method must create tokenreviews and get serviceaccounts");
        }
    }

    private static async Task<JsonObject> ReviewAsync(KubeClient client, string bearer, CancellationToken cancellation)
    {
        JsonObject review = new()
        {
            ["apiVersion"] = "authentication.k8s.io/v1",
            ["kind"] = "TokenReview",
            ["spec"] = new JsonObject { ["token"] = bearer },
        };
        JsonElement status = (await client.CreateAsync(TokenReviews, "", review, cancellation)).Root.Get("status");
        JwtMethod.Demand(status.Bool("authenticated"), "Kubernetes does not accept it");
        string[] user = status.Get("user").Text("username").Split(':');
        JwtMethod.Demand(user is ["system", "serviceaccount", not "", not ""], "it belongs to no service account");
        ObjectKey key = new(user[2], user[3]);
        KubeObject account = await client.GetAsync(Resources.ServiceAccounts, key, cancellation);
        return new JsonObject
        {
            ["namespace"] = key.Namespace,
            ["name"] = account.Annotations.GetValueOrDefault(NameAnnotation, key.Name),
            ["uid"] = status.Get("user").Text("uid"),
        };
    }

    private X509Certificate2Collection Authorities()
    {
        try
        {
            X509Certificate2Collection bundle = [];
            bundle.ImportFromPem(_authority);
            return bundle;
        }
        catch (CryptographicException e)
        {
            throw new ConsulException($"Invalid Auth Method: Config.CACert cannot be read: {e.Message}");
        }
    }
}
