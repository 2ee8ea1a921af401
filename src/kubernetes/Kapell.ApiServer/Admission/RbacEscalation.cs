using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Prevents privilege escalation: writing a role requires all its permissions or the verb <c>escalate</c>; writing a binding requires its
/// role's permissions or the verb <c>bind</c>.
/// </summary>
/// <remarks>Kubernetes: pkg/registry/rbac/*/policybased</remarks>
internal sealed class RbacEscalation(RbacIndex index, IAuthorizer access, bool enabled) : IAdmission
{
    private const string RbacGroup = "rbac.authorization.k8s.io";

    public bool Handles(AdmissionRequest request) =>
        enabled
        && request.Definition.Group == RbacGroup
        && (request.Operation == AdmissionOperation.Create || request.Operation == AdmissionOperation.Update)
        && !request.User.Groups.Contains(UserInfo.Masters);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => request.Definition.Plural switch
    {
        "roles" or "clusterroles" => CheckRoleAsync(request, cancellation),
        "rolebindings" or "clusterrolebindings" => CheckBindingAsync(request, cancellation),
        _ => ValueTask.CompletedTask,
    };

    private async ValueTask CheckRoleAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        // The right to escalate one name does not cover a POST, which is authorized without a name.
        string name = request.UrlLacksName ? "" : request.Name;
        if (ChangesOnlyCollectorFields(request) || await MayAsync(request, "escalate", request.Definition.Plural, name, cancellation))
        {
            return;
        }

        List<string> errors = [];
        List<PolicyRule> held = index.RulesOf(request.User.Name, request.User.Groups, request.Namespace, errors);
        Refuse(request, held, RulesOf(request.Object!), errors);

        // An aggregationRule can pull in any permission later, so using one requires all permissions.
        if ((IsAggregated(request.Object) || IsAggregated(request.OldObject)) && RuleCoverage.Missing(held, Everything).Count > 0)
        {
            throw AdmissionErrors.Forbidden(request, "must have cluster-admin privileges to use the aggregationRule");
        }
    }

    /// <summary>
    /// True if an update changes only what garbage collection writes: owner references and finalizers. Every other change is checked,
    /// because a new label can add the role's rules to an aggregated role.
    /// </summary>
    /// <remarks>Kubernetes: pkg/registry/rbac/helpers.go IsOnlyMutatingGCFields</remarks>
    private static bool ChangesOnlyCollectorFields(AdmissionRequest request) =>
        request.OldObject is { } old && WithoutCollectorFields(old).SameAs(WithoutCollectorFields(request.Object!));

    private static JsonObject WithoutCollectorFields(JsonObject role)
    {
        JsonObject rest = role.DeepClone().AsObject();
        foreach (string field in (string[])["ownerReferences", "finalizers", "managedFields", "resourceVersion"])
        {
            rest.Object("metadata")?.Remove(field);
        }

        return rest;
    }

    private static bool IsAggregated(JsonObject? role) => role is not null && RbacAggregation.IsAggregated(KubeObject.From(role).Root);

    private static List<PolicyRule> RulesOf(JsonObject role) => PolicyRule.ListFrom(KubeObject.From(role).Root);

    private async ValueTask CheckBindingAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (ChangesOnlyCollectorFields(request))
        {
            return;
        }

        JsonElement binding = KubeObject.From(request.Object!).Root;
        string kind = binding.Get("roleRef").Text("kind");
        string name = binding.Get("roleRef").Text("name");
        if (await MayAsync(request, "bind", kind == "ClusterRole" ? "clusterroles" : "roles", name, cancellation))
        {
            return;
        }

        if (index.RulesOfRole(kind, request.Namespace, name) is not { } granted)
        {
            throw new StatusException(Status.NotFound(new GroupResource(RbacGroup, kind == "ClusterRole" ? "clusterrole" : "role"), name));
        }

        List<string> errors = [];
        Refuse(request, index.RulesOf(request.User.Name, request.User.Groups, request.Namespace, errors), granted, errors);
    }

    private static readonly PolicyRule[] Everything =
    [
        new() { Verbs = ["*"], ApiGroups = ["*"], Resources = ["*"] },
        new() { Verbs = ["*"], NonResourceUrls = ["*"] },
    ];

    private static void Refuse(AdmissionRequest request, List<PolicyRule> held, IEnumerable<PolicyRule> granted, List<string> errors)
    {
        if (RuleCoverage.Refusal(request.User.Name, request.User.Groups, held, granted, errors) is { } why)
        {
            throw AdmissionErrors.Forbidden(request, why);
        }
    }

    private async ValueTask<bool> MayAsync(AdmissionRequest request, string verb, string resource, string name,
        CancellationToken cancellation) =>
        (await access.AuthorizeAsync(new AuthorizationAttributes
        {
            User = request.User, Verb = verb, Group = RbacGroup, Version = "*", Resource = resource, Namespace = request.Namespace,
            Name = name,
        }, cancellation)).Allowed;
}
