using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authorization;

/// <summary>The settings of one webhook authorizer.</summary>
internal sealed record WebhookRuleSettings(RemoteServer Server, WebhookOptions Options, TimeSpan Timeout)
{
    public string Name { get; init; } = "default";

    /// <summary>True for failurePolicy Deny: a failed call denies the request. Otherwise the next authorizer decides.</summary>
    public bool IsFailureNo { get; init; }

    /// <summary>The matchConditions. The webhook is called only if all are true.</summary>
    public IReadOnlyList<CelProgram> Conditions { get; init; } = [];
}

/// <summary>The webhook authorizer: sends SubjectAccessReviews to a remote server and caches the results.</summary>
/// <remarks>Kubernetes: apiserver/plugin/pkg/authorizer/webhook</remarks>
internal sealed class WebhookAuthorizer(WebhookRuleSettings settings, TimeProvider time, ILogger log) : IAuthorizer
{
    private const long CostMax = 10_000_000;

    // Larger reviews are not cached, so that a caller cannot fill the cache with them.
    private const int KeptBytesMax = 10_000;
    private readonly TimedCache<AuthorizationResult> _answers = new(time);

    public async ValueTask<AuthorizationResult> AuthorizeAsync(AuthorizationAttributes request, CancellationToken cancellation)
    {
        try
        {
            if (settings.Conditions.Count > 0 && !Concerns(AccessReviewSpec.Of(request, isWhole: true)))
            {
                return AuthorizationResult.NoOpinion();
            }

            JsonObject spec = AccessReviewSpec.Of(request, isWhole: false);
            byte[] bytes = JsonBytes.Of(spec);
            string key = bytes.Length > KeptBytesMax ? "" : Convert.ToHexString(SHA256.HashData(bytes));
            if (key.Length > 0 && _answers.TryGet(key, out AuthorizationResult known))
            {
                return known;
            }

            AuthorizationResult decision = await AskAsync(spec, cancellation);
            if (key.Length > 0)
            {
                _answers.Set(key, decision, decision.Allowed ? settings.Options.YesLife : settings.Options.NoLife);
            }

            return decision;
        }
        catch (Exception e) when (e is RemoteFailedException or CelException)
        {
            HttpLog.RemoteFailed(log, $"the authorizer {settings.Name} could not be called", e.Message);
            return settings.IsFailureNo ? AuthorizationResult.Deny($"the authorizer {settings.Name} failed")
                : AuthorizationResult.NoOpinion();
        }
    }

    private async Task<AuthorizationResult> AskAsync(JsonObject spec, CancellationToken cancellation)
    {
        if (settings.Options.Version == "v1beta1" && spec["groups"] is { } groups)
        {
            spec.Remove("groups");
            spec["group"] = groups;
        }

        JsonObject review = new() { ["kind"] = "SubjectAccessReview", ["apiVersion"] = "authorization.k8s.io/" + settings.Options.Version,
            ["spec"] = spec };
        JsonObject? status = (await settings.Server.AskAsync(review, settings.Timeout, cancellation)).Object("status");
        string reason = status.Text("reason");
        return status.Bool("denied") ? AuthorizationResult.Deny(reason) : status.Bool("allowed") ? AuthorizationResult.Allow(reason)
            : AuthorizationResult.NoOpinion(reason);
    }

    /// <summary>True if all matchConditions hold. An evaluation error is thrown only if no other condition is false.</summary>
    private bool Concerns(JsonObject spec)
    {
        CelException? failure = null;
        Dictionary<string, Func<object?>> variables = new(
            StringComparer.Ordinal) { ["request"] = () => JsonValues.Of(spec, AccessReviewSpec.Schema) };
        foreach (CelProgram condition in settings.Conditions)
        {
            try
            {
                if (condition.Run(variables, CostMax, out _) is not true)
                {
                    return false;
                }
            }
            catch (CelException e)
            {
                failure ??= e;
            }
        }

        return failure is null ? true : throw failure;
    }
}
