using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Component.Access;

/// <summary>
/// Authorizes requests by sending SubjectAccessReviews to the API server, like upstream's webhook mode, and caches the decisions.
/// </summary>
/// <param name="client">The API server's client. If null, only system:masters is allowed.</param>
public sealed class AccessReviews(KubeClient? client, TimeProvider time)
{
    private const int EntriesMax = 1000;
    private static readonly GroupVersionResource Reviews = new("authorization.k8s.io", "v1", "subjectaccessreviews");
    private readonly ConcurrentDictionary<string, (bool Allowed, DateTimeOffset Until)> _cache = new(StringComparer.Ordinal);

    /// <summary>How long an "allowed" decision is cached.</summary>
    public TimeSpan KeepAllowed { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>How long a "denied" decision is cached.</summary>
    public TimeSpan KeepDenied { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Returns true if the user is authorized for the request that the attributes describe.</summary>
    /// <param name="kind"><c>resourceAttributes</c> or <c>nonResourceAttributes</c>.</param>
    /// <param name="attributes">The content of the review's field that <paramref name="kind"/> names.</param>
    public async Task<bool> MayAsync(ClientIdentity who, string kind, JsonObject attributes, CancellationToken cancellation)
    {
        // system:masters is always authorized, so no review is needed.
        if (who.Groups.Contains("system:masters"))
        {
            return true;
        }

        if (client is null)
        {
            return false;
        }

        string key = $"{who.User}\n{who.Uid}\n{string.Join(',', who.Groups)}\n{who.Extra}\n{kind}\n{attributes.ToJsonString()}";
        DateTimeOffset now = time.GetSteadyNow();
        if (_cache.TryGetValue(key, out (bool Allowed, DateTimeOffset Until) known) && now < known.Until)
        {
            return known.Allowed;
        }

        KubeObject answer = await client.CreateAsync(Reviews, "", Review(who, kind, attributes), cancellation);
        bool allowed = answer.Status.Bool("allowed");
        if (_cache.Count > EntriesMax)
        {
            _cache.Clear();
        }

        _cache[key] = (allowed, now + (allowed ? KeepAllowed : KeepDenied));
        return allowed;
    }

    private static JsonObject Review(ClientIdentity who, string kind, JsonObject attributes)
    {
        JsonObject spec = new()
        {
            ["user"] = who.User, ["groups"] = new JsonArray([.. who.Groups.Select(static g => (JsonNode?)JsonValue.Create(g))]),
            [kind] = attributes.DeepClone(),
        };
        if (who.Uid.Length > 0)
        {
            spec["uid"] = who.Uid;
        }

        if (who.Extra.ValueKind == JsonValueKind.Object)
        {
            spec["extra"] = JsonObject.Create(who.Extra);
        }

        return new JsonObject
        {
            ["apiVersion"] = "authorization.k8s.io/v1", ["kind"] = "SubjectAccessReview", ["metadata"] = new JsonObject(), ["spec"] = spec,
        };
    }
}
