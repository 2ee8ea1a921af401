using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Transport.Tokens;

namespace Kapell.ApiServer.Authentication;

/// <summary>The contents of a service account token to be issued.</summary>
internal sealed record TokenOrder
{
    public required KubeObject ServiceAccount { get; init; }

    public KubeObject? Pod { get; init; }

    public KubeObject? Secret { get; init; }

    /// <summary>The node's name and UID. The UID is empty if the Node object does not exist.</summary>
    public (string Name, string Uid)? Node { get; init; }

    public required IReadOnlyList<string> Audiences { get; init; }

    public required TimeSpan Life { get; init; }

    /// <summary>The requested lifetime of a token whose expiration was extended; becomes the warnafter claim.</summary>
    public TimeSpan? WarnAfter { get; init; }
}

/// <summary>Issues and validates service account tokens, with upstream's claims.</summary>
/// <remarks>Kubernetes: pkg/serviceaccount claims.go, legacy.go</remarks>
internal sealed class ServiceAccountTokens(
    ITokenSigner signer, IReadOnlyList<string> issuers, IReadOnlyList<string> audiences, IObjectLookup objects, TimeProvider time)
{
    public const string LegacyIssuer = "kubernetes/serviceaccount";
    public const string UserPrefix = "system:serviceaccount:";
    public const string GroupAll = "system:serviceaccounts";
    public const string NodeNameExtra = "authentication.kubernetes.io/node-name";

    /// <summary>
    /// Upstream's controller manager sets this label on token secrets not used for long. Their tokens are refused until it is removed.
    /// </summary>
    private const string InvalidSinceLabel = "kubernetes.io/legacy-token-invalid-since";
    private const string PodNameExtra = "authentication.kubernetes.io/pod-name";
    private const string PodUidExtra = "authentication.kubernetes.io/pod-uid";
    private const string NodeUidExtra = "authentication.kubernetes.io/node-uid";
    private const string CredentialIdExtra = "authentication.kubernetes.io/credential-id";

    /// <summary>The allowed clock skew, and how long a token stays valid after its object's deletionTimestamp; as upstream.</summary>
    private static readonly TimeSpan Leeway = TimeSpan.FromMinutes(1);

    public ITokenSigner Signer => signer;

    /// <summary>The default audiences of new tokens. A token sent to this server must name one of them.</summary>
    public IReadOnlyList<string> ApiAudiences { get; } = audiences;

    public string Issuer => issuers.Count > 0 ? issuers[0] : "";

    public bool CanIssue => signer.CanSign && issuers.Count > 0;

    public ValueTask<string> IssueAsync(TokenOrder order, CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        KubeObject account = order.ServiceAccount;
        JsonObject own = new() { ["namespace"] = account.Namespace };
        if (order.Node is { } node)
        {
            own["node"] = node.Uid.Length > 0 ? Reference(node.Name, node.Uid) : new JsonObject { ["name"] = node.Name };
        }

        if (order.Pod is { } pod)
        {
            own["pod"] = Reference(pod.Name, pod.Uid);
        }

        if (order.Secret is { } secret)
        {
            own["secret"] = Reference(secret.Name, secret.Uid);
        }

        own["serviceaccount"] = Reference(account.Name, account.Uid);
        if (order.WarnAfter is { } warn)
        {
            own["warnafter"] = (now + warn).ToUnixTimeSeconds();
        }

        JsonObject claims = new()
        {
            ["aud"] = new JsonArray([.. order.Audiences.Select(a => (JsonNode)a)]),
            ["exp"] = (now + order.Life).ToUnixTimeSeconds(),
            ["iat"] = now.ToUnixTimeSeconds(),
            ["iss"] = Issuer,
            ["jti"] = Guid.NewGuid().ToString(),
            ["kubernetes.io"] = own,
            ["nbf"] = now.ToUnixTimeSeconds(),
            ["sub"] = UserName(account.Namespace, account.Name),
        };
        return signer.SignAsync(claims, cancellation);
    }

    public static string UserName(string space, string name) => UserPrefix + space + ":" + name;

    /// <summary>Namespace and name in a service account's user name, or null for other users.</summary>
    public static ObjectKey? AccountOf(string userName)
    {
        string[] parts = userName.StartsWith(UserPrefix, StringComparison.Ordinal) ? userName[UserPrefix.Length..].Split(':') : [];
        return parts.Length == 2 ? new ObjectKey(parts[0], parts[1]) : null;
    }

    /// <summary>True if the token's unverified issuer is one of this server's. Other tokens are left to other authenticators.</summary>
    public bool IsOurs(Jwt token)
    {
        string issuer = token.Claims.Text("iss");
        return issuer == LegacyIssuer || issuers.Contains(issuer);
    }

    /// <summary>Checks a token's signature, times and audience, but not its bound objects; returns the error, or null.</summary>
    public async ValueTask<string?> FaultAsync(Jwt token, IReadOnlyList<string> wanted, CancellationToken cancellation)
    {
        if (!await signer.VerifyAsync(token, cancellation))
        {
            return "failed to verify token signature";
        }

        long now = time.GetUtcNow().ToUnixTimeSeconds();
        long leeway = (long)Leeway.TotalSeconds;
        long expires = token.Claims.Long("exp", long.MaxValue);
        if (expires != long.MaxValue && now - leeway > expires)
        {
            return "service account token has expired";
        }

        if (now + leeway < token.Claims.Long("nbf"))
        {
            return "service account token is not valid yet";
        }

        if (token.Claims.Text("iss") == LegacyIssuer)
        {
            return null;
        }

        if (expires == long.MaxValue)
        {
            return "service account token has no expiry";
        }

        return token.Audiences.Any(wanted.Contains)
            ? null
            : $"token audiences [{string.Join(' ', token.Audiences)}] is invalid for the target audiences [{string.Join(' ', wanted)}]";
    }

    /// <summary>Returns the user of a token that passed <see cref="FaultAsync"/>, if its bound objects exist with the same UIDs.</summary>
    public ValueTask<AuthenticationResult> UserOfAsync(Jwt token, CancellationToken cancellation) =>
        token.Claims.Text("iss") == LegacyIssuer ? LegacyUserAsync(token, cancellation) : BoundUserAsync(token.Claims, cancellation);

    private async ValueTask<AuthenticationResult> BoundUserAsync(JsonElement claims, CancellationToken cancellation)
    {
        JsonElement own = claims.Get("kubernetes.io");
        string space = own.Text("namespace");
        JsonElement account = own.Get("serviceaccount");
        string name = account.Text("name");
        if (space.Length == 0 || name.Length == 0 || claims.Text("sub") != UserName(space, name))
        {
            return AuthenticationResult.Fail("token does not name a service account");
        }

        Dictionary<string, IReadOnlyList<string>> extra = new(StringComparer.Ordinal);
        if (claims.Text("jti") is { Length: > 0 } id)
        {
            extra[CredentialIdExtra] = ["JTI=" + id];
        }

        if (await GoneAsync("serviceaccounts", space, account, cancellation))
        {
            return AuthenticationResult.Fail("service account has been deleted or its UID does not match the token");
        }

        foreach ((string kind, string plural) in ((string, string)[])[("pod", "pods"), ("secret", "secrets")])
        {
            if (own.Has(kind) && await GoneAsync(plural, space, own.Get(kind), cancellation))
            {
                return AuthenticationResult.Fail($"the {kind} the token is bound to has been deleted or its UID does not match the token");
            }
        }

        JsonElement pod = own.Get("pod");
        JsonElement node = own.Get("node");
        if (pod.ValueKind == JsonValueKind.Object)
        {
            extra[PodNameExtra] = [pod.Text("name")];
            extra[PodUidExtra] = [pod.Text("uid")];
        }
        else if (node.ValueKind == JsonValueKind.Object && await GoneAsync("nodes", "", node, cancellation))
        {
            return AuthenticationResult.Fail("the node the token is bound to has been deleted or its UID does not match the token");
        }

        if (node.ValueKind == JsonValueKind.Object)
        {
            extra[NodeNameExtra] = [node.Text("name")];
            if (node.Text("uid").Length > 0)
            {
                extra[NodeUidExtra] = [node.Text("uid")];
            }
        }

        return AuthenticationResult.Of(User(space, name, account.Text("uid"), extra));
    }

    private async ValueTask<AuthenticationResult> LegacyUserAsync(Jwt token, CancellationToken cancellation)
    {
        JsonElement claims = token.Claims;
        string space = claims.Text("kubernetes.io/serviceaccount/namespace");
        string secretName = claims.Text("kubernetes.io/serviceaccount/secret.name");
        string name = claims.Text("kubernetes.io/serviceaccount/service-account.name");
        string uid = claims.Text("kubernetes.io/serviceaccount/service-account.uid");
        if (space.Length == 0 || secretName.Length == 0 || name.Length == 0 || uid.Length == 0
            || claims.Text("sub") != UserName(space, name))
        {
            return AuthenticationResult.Fail("legacy token misses claims");
        }

        // A legacy token is valid only while its secret exists, as with upstream's --service-account-lookup.
        KubeObject? secret = await objects.FindAsync("", "secrets", new ObjectKey(space, secretName), cancellation);
        if (secret is null || secret.IsDeleting)
        {
            return AuthenticationResult.Fail("service account token has been invalidated");
        }

        if (secret.Labels.ContainsKey(InvalidSinceLabel))
        {
            return AuthenticationResult.Fail(
                $"the token in secret {space}/{secretName} for service account {space}/{name} has been marked invalid. Use tokens from the "
                + $"TokenRequest API "
                + $"or manually created secret-based tokens, or remove the '{InvalidSinceLabel}' label from the secret to temporarily "
                + $"allow use of this token");
        }

        // A token that was replaced in its secret is revoked, even though its signature is valid.
        if (!IsTokenOf(secret, token.Text))
        {
            return AuthenticationResult.Fail("service account token does not match server's copy");
        }

        KubeObject? account = await objects.FindAsync("", "serviceaccounts", new ObjectKey(space, name), cancellation);
        return account is null || account.IsDeleting || account.Uid != uid
            ? AuthenticationResult.Fail($"service account {space}/{name} has been deleted")
            : AuthenticationResult.Of(User(space, name, uid, new Dictionary<string, IReadOnlyList<string>>()));
    }

    private static bool IsTokenOf(KubeObject secret, string token)
    {
        string held = secret.Root.Get("data").Text("token");
        byte[] bytes = new byte[held.Length];
        return GoBase64.TryDecode(held, bytes, out int length) && length > 0
            && System.Security.Cryptography.CryptographicOperations.FixedTimeEquals(bytes.AsSpan(0, length),
                System.Text.Encoding.ASCII.GetBytes(token));
    }

    private async ValueTask<bool> GoneAsync(string resource, string space, JsonElement reference, CancellationToken cancellation)
    {
        KubeObject? there = await objects.FindAsync("", resource, new ObjectKey(space, reference.Text("name")), cancellation);
        return there is null
            || there.Uid != reference.Text("uid")
            || (there.Metadata.Has("deletionTimestamp")
                && KubeTime.TryParse(there.Metadata.Text("deletionTimestamp"), out DateTimeOffset deleted)
                && time.GetUtcNow() > deleted + Leeway);
    }

    private static UserInfo User(string space, string name, string uid, IReadOnlyDictionary<string, IReadOnlyList<string>> extra) => new()
    {
        Name = UserName(space, name), Uid = uid, Groups = [GroupAll, GroupAll + ":" + space], Extra = extra,
    };

    private static JsonObject Reference(string name, string uid) => new() { ["name"] = name, ["uid"] = uid };
}
