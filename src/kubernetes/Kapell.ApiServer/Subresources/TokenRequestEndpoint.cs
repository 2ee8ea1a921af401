using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Verbs;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves serviceaccounts/token (TokenRequest): issues a bound service account token.</summary>
/// <remarks>Kubernetes: pkg/registry/core/serviceaccount/storage/token.go</remarks>
internal sealed class TokenRequestEndpoint(
    ServiceAccountTokens tokens, IObjectLookup objects, IObjectStore store, ResourceSet resources, AdmissionChain admission,
    TimeSpan lifeMax, bool extendsProjected, TimeProvider time) : ISubresourceEndpoint
{
    private const string ApiGroup = "authentication.k8s.io";
    private const long SecondsDefault = 3600;
    private const long SecondsMin = 600;

    /// <summary>
    /// The lifetime that kubelets request for projected volumes. Such tokens are extended to a year, because old clients read them only at
    /// startup.
    /// </summary>
    /// <remarks>Kubernetes: pkg/serviceaccount WarnOnlyBoundTokenExpirationSeconds</remarks>
    private const long SecondsOfProjected = 3607;

    private static readonly TimeSpan Extended = TimeSpan.FromDays(365);

    public GroupResource Resource => new("", "serviceaccounts");

    public string Subresource => "token";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", "serviceaccounts"), "serviceaccounts/token", "", true,
        new GroupVersionKind(ApiGroup, "v1", "TokenRequest"), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (!tokens.CanIssue)
        {
            throw new StatusException(Status.ServiceUnavailable(
                "this server issues no tokens: it was started without --service-account-issuer and --service-account-signing-key-file"));
        }

        JsonObject request = await EndpointJson.ReadAsync(context, ApiGroup + "/v1", "TokenRequest", cancellation);
        JsonObject spec = request.ObjectOrNew("spec");
        long seconds = spec["expirationSeconds"].AsLong() ?? SecondsDefault;
        Validate(seconds);
        KubeObject account = await FindAsync("serviceaccounts", info.Namespace, info.Name, cancellation);
        CheckAccount(request.Object("metadata"), account);
        AdmissionRequest admitted = new()
        {
            Operation = AdmissionOperation.Create, Definition = resources.Find("", "serviceaccounts")!, Subresource = Subresource,
            Namespace = info.Namespace,
            Name = info.Name, Object = request, User = user, AuditAnnotations = context.AuditAnnotations(),
        };
        await admission.MutateAsync(admitted, cancellation);
        await admission.ValidateAsync(admitted, cancellation);
        context.AddWarnings(admitted.Warnings);
        string[] wanted = [.. (spec.Array("audiences") ?? []).Select(a => a.AsText()).OfType<string>()];
        IReadOnlyList<string> audiences = wanted.Length > 0 ? wanted : tokens.ApiAudiences;
        TimeSpan signerMax = tokens.Signer.LifeMax, longest = lifeMax > TimeSpan.Zero ? lifeMax : signerMax;
        if (seconds > longest.TotalSeconds)
        {
            seconds = (long)longest.TotalSeconds;
            context.AddWarnings([$"requested expiration of {spec["expirationSeconds"]} seconds shortened to {seconds} seconds"]);
        }

        TokenOrder order = new() { ServiceAccount = account, Audiences = audiences, Life = BoundedTime.Seconds(seconds) };
        order = await BindAsync(order, spec.Object("boundObjectRef"), cancellation);
        if (extendsProjected && seconds == SecondsOfProjected && order.Pod is not null && audiences.Any(tokens.ApiAudiences.Contains))
        {
            order = order with { Life = Extended < signerMax ? Extended : signerMax, WarnAfter = BoundedTime.Seconds(seconds) };
        }

        spec["audiences"] = new JsonArray([.. audiences.Select(a => (JsonNode)a)]);
        spec["expirationSeconds"] = seconds;
        spec.TryAdd("boundObjectRef", null);
        JsonObject metadata = request.ObjectOrNew("metadata");
        metadata["name"] = info.Name;
        metadata["namespace"] = info.Namespace;
        metadata["creationTimestamp"] = KubeTime.Format(time.GetUtcNow());
        request["status"] = new JsonObject
        {
            ["token"] = await tokens.IssueAsync(order, cancellation),
            ["expirationTimestamp"] = KubeTime.Format(time.GetUtcNow().PlusSeconds(seconds)),
        };
        await EndpointJson.WriteAsync(context, StatusCodes.Status201Created, request, cancellation);
    }

    /// <summary>Refuses a request whose metadata names another account than the URL, or an earlier one of that name.</summary>
    private void CheckAccount(JsonObject? metadata, KubeObject account)
    {
        foreach ((string field, string own) in ((string, string)[])[("name", account.Name), ("namespace", account.Namespace)])
        {
            if (metadata.Text(field) is { Length: > 0 } given && given != own)
            {
                throw new StatusException(Status.Invalid(new GroupKind(ApiGroup, "TokenRequest"), account.Name, [FieldError.Invalid(
                    FieldPath.New("metadata").Child(field), given, $"must match the service account {field} if specified")]));
            }
        }

        if (metadata.Text("uid") is { Length: > 0 } uid && uid != account.Uid)
        {
            throw new StatusException(Status.Conflict(Resource, account.Name,
                $"the UID in the token request ({uid}) does not match the UID of the service account ({account.Uid})"));
        }
    }

    private static void Validate(long seconds)
    {
        FieldPath path = FieldPath.New("spec", "expirationSeconds");
        FieldError? error = seconds < SecondsMin ? FieldError.Invalid(path, seconds, "may not specify a duration less than 10 minutes")
            : seconds > 1L << 32 ? FieldError.Invalid(path, seconds, "may not specify a duration larger than 2^32 seconds")
            : null;
        if (error is not null)
        {
            throw new StatusException(Status.Invalid(new GroupKind(ApiGroup, "TokenRequest"), "", [error]));
        }
    }

    private async Task<TokenOrder> BindAsync(TokenOrder order, JsonObject? reference, CancellationToken cancellation)
    {
        if (reference is null)
        {
            return order;
        }

        string kind = reference.Text("kind");
        string name = reference.Text("name");
        string apiVersion = reference.Text("apiVersion");
        string space = order.ServiceAccount.Namespace;
        KubeObject bound;
        switch (apiVersion == "v1" ? kind : "")
        {
            case "Pod":
                bound = await FindAsync("pods", space, name, cancellation);
                if (bound.Spec.Text("serviceAccountName") != order.ServiceAccount.Name)
                {
                    throw new StatusException(Status.BadRequest(
                        $"cannot bind token for serviceaccount {GoQuote.Of(order.ServiceAccount.Name)} to pod running with different "
                            + $"serviceaccount name."));
                }

                order = order with { Pod = bound };
                if (bound.Spec.Text("nodeName") is { Length: > 0 } host)
                {
                    KubeObject? node = await objects.FindAsync("", "nodes", new ObjectKey("", host), cancellation);
                    order = order with { Node = (host, node?.Uid ?? "") };
                }

                break;
            case "Node":
                bound = await FindAsync("nodes", "", name, cancellation);
                order = order with { Node = (name, bound.Uid) };
                break;
            case "Secret":
                bound = await FindAsync("secrets", space, name, cancellation);
                order = order with { Secret = bound };
                break;
            default:
                int slash = apiVersion.IndexOf('/', StringComparison.Ordinal);
                GroupVersionKind gvk = new(slash < 0 ? "" : apiVersion[..slash], slash < 0 ? apiVersion : apiVersion[(slash + 1)..], kind);
                throw new StatusException(Status.BadRequest($"cannot bind token to object of type {gvk}"));
        }

        if (reference.Text("uid") is { Length: > 0 } uid && uid != bound.Uid)
        {
            throw new StatusException(Status.Conflict(
                new GroupResource("", kind), name,
                $"the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and "
                    + $"then recreated"));
        }

        return order;
    }

    /// <summary>Reads from the store, not the cache, so that no token is issued for an object that was just deleted.</summary>
    private async Task<KubeObject> FindAsync(string resource, string space, string name, CancellationToken cancellation)
    {
        KubeObject? found = resources.Find("", resource) is { } definition
            ? await store.GetAsync(definition, new ObjectKey(space, name), cancellation) : null;
        return found ?? throw new StatusException(Status.NotFound(new GroupResource("", resource), name));
    }
}
