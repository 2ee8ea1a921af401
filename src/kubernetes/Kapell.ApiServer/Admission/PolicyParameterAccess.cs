using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses an admission policy or binding if the user who writes it may not read the policy's parameters. The API server reads them with
/// its own permissions, and a policy's message can print them.
/// </summary>
/// <remarks>Kubernetes: pkg/registry/admissionregistration/*/authz.go</remarks>
/// <param name="served">Finds the resource of a parameter's kind.</param>
/// <param name="policies">All policies of a resource, to find the one that a binding names.</param>
internal sealed class PolicyParameterAccess(IAuthorizer access, Func<ResourceSet> served, Func<string, IEnumerable<KubeObject>> policies)
    : IAdmission
{
    private const string Binding = "bindings";

    public bool Handles(AdmissionRequest request) =>
        request.Definition.Group == AdmissionResources.Group && request.Subresource.Length == 0
        && request.Definition.Plural is "validatingadmissionpolicies" or "mutatingadmissionpolicies" or "validatingadmissionpolicybindings"
            or "mutatingadmissionpolicybindings"
        && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update
        && !request.User.Groups.Contains(UserInfo.Masters);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject? spec = request.Object.Object("spec");
        if (spec.SameAs(request.OldObject.Object("spec")))
        {
            // Only an unchanged spec skips the check: even with the same parameters, a new message could print them.
            return;
        }

        if (request.Definition.Plural.EndsWith(Binding, StringComparison.Ordinal))
        {
            await CheckBindingAsync(request, spec, cancellation);
        }
        else if (spec.Object("paramKind") is { } kind)
        {
            await DemandAsync(request, "paramKind", Wanted(request, "get", kind) with { Namespace = "*", Name = "*" },
                $"must have \"get\" permission on all objects of the referenced paramKind (kind={kind.Text("kind")}, "
                    + $"apiVersion={kind.Text("apiVersion")})", cancellation);
        }
    }

    private async ValueTask CheckBindingAsync(AdmissionRequest request, JsonObject? spec, CancellationToken cancellation)
    {
        if (spec.Object("paramRef") is not { } reference)
        {
            return;
        }

        string name = reference.Text("name");
        string verb = name.Length == 0 ? "list" : "get";
        string resource = request.Definition.Plural[..^Binding.Length] switch { "validatingadmissionpolicy" =>
            "validatingadmissionpolicies", _ => "mutatingadmissionpolicies" };
        KubeObject? policy = policies(resource).FirstOrDefault(p => p.Name == spec.Text("policyName"));

        // A binding whose policy is missing, or names no paramKind, can refer to parameters of any kind.
        await DemandAsync(request, "paramRef",
            Wanted(request, verb, policy?.ToNode().Object("spec").Object("paramKind")) with { Namespace = reference.Text("namespace"),
                Name = name },
            $"does not have \"{verb}\" permission on the object referenced by paramRef", cancellation);
    }

    private AuthorizationAttributes Wanted(AdmissionRequest request, string verb, JsonObject? kind)
    {
        AuthorizationAttributes anything = new() { User = request.User, Verb = verb, Group = "*", Version = "*", Resource = "*" };
        if (kind is null)
        {
            return anything;
        }

        GroupVersionKind wanted = GroupVersionKind.Of(kind.Text("apiVersion"), kind.Text("kind"));
        return anything with { Group = wanted.Group, Version = wanted.Version,
            Resource = served().TryGet(wanted, out ResourceDefinition? definition) ? definition.Plural : "*" };
    }

    private async ValueTask DemandAsync(AdmissionRequest request, string field, AuthorizationAttributes wanted, string otherwise,
        CancellationToken cancellation)
    {
        if (!(await access.AuthorizeAsync(wanted, cancellation)).Allowed)
        {
            throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, AdmissionErrors.NameOf(request),
                [FieldError.Forbidden(FieldPath.New("spec", field), $"user {wanted.User.Name} {otherwise}")]));
        }
    }
}
