using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authorization;

/// <summary>Answers SubjectAccessReview, LocalSubjectAccessReview and SelfSubjectAccessReview (kubectl auth can-i).</summary>
internal sealed class AccessReviewEndpoint(string kind, IAuthorizer access) : ISubresourceEndpoint
{
    private const string ApiGroup = "authorization.k8s.io";
    private const string ApiVersion = "authorization.k8s.io/v1";

    private readonly string _plural = kind.ToLowerInvariant() + "s";

    private bool IsLocal => kind == "LocalSubjectAccessReview";

    private bool IsSelf => kind == "SelfSubjectAccessReview";

    public GroupResource Resource => new(ApiGroup, _plural);

    public string Subresource => "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource(ApiGroup, "v1", _plural), _plural, kind.ToLowerInvariant(), IsLocal,
        new GroupVersionKind(ApiGroup, "v1", kind), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject review = await EndpointJson.ReadAsync(context, ApiVersion, kind, cancellation);
        JsonObject spec = review.ObjectOrNew("spec");
        Validate(spec, review.ObjectOrNew("metadata"), info);
        JsonObject? resource = spec.Object("resourceAttributes");
        JsonObject? path = spec.Object("nonResourceAttributes");
        UserInfo subject = IsSelf ? user : SubjectOf(spec);
        AuthorizationResult decision = await access.AuthorizeAsync(resource is not null
            ? new AuthorizationAttributes
            {
                User = subject, Verb = resource.Text("verb"), Group = resource.Text("group"), Version = resource.Text("version"),
                Resource = resource.Text("resource"), Subresource = resource.Text("subresource"), Namespace = resource.Text("namespace"),
                Name = resource.Text("name"), FieldSelector = SelectorOf(resource),
                LabelSelector = LabelsOf(resource.Object("labelSelector")),
            }
            : new AuthorizationAttributes { User = subject, IsResourceRequest = false, Verb = path.Text("verb"), Path = path.Text("path") },
            cancellation);
        JsonObject status = new() { ["allowed"] = decision.Allowed };
        if (decision.Denied)
        {
            status["denied"] = true;
        }

        if (decision.Reason.Length > 0)
        {
            status["reason"] = decision.Reason;
        }

        review["status"] = status;
        await EndpointJson.WriteAsync(context, StatusCodes.Status201Created, review, cancellation);
    }

    private static void ValidateSelector(List<FieldError> errors, JsonObject? attributes, string name)
    {
        if (attributes.Object(name) is not { } selector)
        {
            return;
        }

        FieldPath path = FieldPath.New("spec", "resourceAttributes", name);
        string raw = selector.Text("rawSelector");
        if (raw.Length > 0 && selector.HasItems("requirements"))
        {
            errors.Add(FieldError.Invalid(path.Child("rawSelector"), raw, "may not specified at the same time as requirements"));
        }
        else if (raw.Length == 0 && !selector.HasItems("requirements"))
        {
            errors.Add(FieldError.Required(path.Child("requirements"),
                $"when {path} is specified, requirements or rawSelector is required"));
        }
    }

    private void Validate(JsonObject spec, JsonObject metadata, RequestInfo info)
    {
        List<FieldError> errors = [];
        FieldPath path = FieldPath.New("spec");
        bool hasResource = spec["resourceAttributes"] is JsonObject;
        bool hasPath = spec["nonResourceAttributes"] is JsonObject;
        if (hasResource && hasPath)
        {
            errors.Add(FieldError.Invalid(path.Child("nonResourceAttributes"), spec["nonResourceAttributes"],
                "cannot be specified in combination with resourceAttributes"));
        }
        else if (!hasResource && !hasPath)
        {
            errors.Add(FieldError.Invalid(path.Child("resourceAttributes"), null,
                "exactly one of nonResourceAttributes or resourceAttributes must be specified"));
        }

        if (!IsSelf && spec.Text("user").Length == 0 && spec.Array("groups") is not { Count: > 0 })
        {
            errors.Add(FieldError.Invalid(path.Child("user"), "", "at least one of user or group must be specified"));
        }

        ValidateSelector(errors, spec.Object("resourceAttributes"), "fieldSelector");
        ValidateSelector(errors, spec.Object("resourceAttributes"), "labelSelector");

        string[] refused = ["name", "generateName", "labels", "annotations", "finalizers", "ownerReferences", "resourceVersion"];
        if (refused.Any(metadata.Has))
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata"), metadata, "must be empty" + (IsLocal ? " except for namespace" : "")));
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind(ApiGroup, kind), "", errors));
        }

        if (IsLocal && (!hasResource || spec.Object("resourceAttributes").Text("namespace") != info.Namespace))
        {
            throw new StatusException(Status.BadRequest($"spec.resourceAttributes.namespace must match namespace: {info.Namespace}"));
        }
    }

    private static UserInfo SubjectOf(JsonObject spec) => new()
    {
        Name = spec.Text("user"),
        Uid = spec.Text("uid"),
        Groups = [.. (spec.Array("groups") ?? []).Select(g => g.AsText()).OfType<string>()],
        Extra = (spec.Object("extra") ?? []).ToDictionary(
            static e => e.Key, static e =>
                (IReadOnlyList<string>)[.. (e.Value as JsonArray ?? []).Select(v => v.AsText()).OfType<string>()], StringComparer.Ordinal),
    };

    private static string LabelsOf(JsonObject? selector) => selector.Text("rawSelector") is { Length: > 0 } raw ? raw
        : LabelSelector.TryFromJson(KubeObject.From(new JsonObject { ["matchExpressions"] = selector?["requirements"]?.DeepClone() }).Root,
            out LabelSelector read, out _) ? read.ToString() : "";

    private static string SelectorOf(JsonObject resource) => string.Join(',', (resource.Object("fieldSelector").Array("requirements") ?? [])
        .Where(r => r.Text("operator") == "In" && r.Array("values") is { Count: 1 })
        .Select(r => new FieldRequirement(r.Text("key"), r.Array("values")![0].AsText() ?? "", Negated: false)));
}

/// <summary>Serves SelfSubjectRulesReview: the caller's rules in one namespace (kubectl auth can-i --list).</summary>
/// <param name="index">The RBAC roles and bindings.</param>
/// <param name="rbac">True if the RBAC authorizer is enabled.</param>
/// <param name="webhook">True if a webhook authorizer is enabled; its rules cannot be listed, so the result is incomplete.</param>
internal sealed class RulesReviewEndpoint(RbacIndex index, bool rbac, bool webhook) : ISubresourceEndpoint
{
    private const string ApiGroup = "authorization.k8s.io";
    private const string Kind = "SelfSubjectRulesReview";
    private const string Plural = "selfsubjectrulesreviews";

    public GroupResource Resource => new(ApiGroup, Plural);

    public string Subresource => "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource(ApiGroup, "v1", Plural), Plural, "selfsubjectrulesreview", false,
        new GroupVersionKind(ApiGroup, "v1", Kind), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject review = await EndpointJson.ReadAsync(context, ApiGroup + "/v1", Kind, cancellation);
        string space = review.ObjectOrNew("spec").Text("namespace");
        if (space.Length == 0)
        {
            throw new StatusException(Status.BadRequest("no namespace on request"));
        }

        review["spec"] = new JsonObject(); // as upstream, the answer does not repeat the question
        List<string> errors = [];
        List<PolicyRule> rules = rbac ? index.RulesOf(user.Name, user.Groups, space, errors) : [Everything];
        if (!rbac)
        {
            rules.Add(new PolicyRule { Verbs = ["*"], NonResourceUrls = ["*"] });
        }

        JsonObject status = new()
        {
            ["resourceRules"] = Array(rules.Where(r => r.Resources.Count > 0)),
            ["nonResourceRules"] = Array(rules.Where(r => r.NonResourceUrls.Count > 0)),
            ["incomplete"] = webhook || NodeAuthorizer.NodeOf(user.Name, user.Groups) is not null,
        };
        if (webhook)
        {
            errors.Add("webhook authorizer does not support user rule resolution");
        }

        if (errors.Count > 0)
        {
            status["evaluationError"] = string.Join("; ", errors);
        }

        review["status"] = status;
        review.ObjectOrNew("metadata");
        await EndpointJson.WriteAsync(context, StatusCodes.Status201Created, review, cancellation);
    }

    private static PolicyRule Everything => new() { Verbs = ["*"], ApiGroups = ["*"], Resources = ["*"] };

    private static JsonArray Array(IEnumerable<PolicyRule> rules) => new([.. rules.Select(r => (JsonNode)r.ToJson())]);
}
