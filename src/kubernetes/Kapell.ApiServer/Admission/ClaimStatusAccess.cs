using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Authorizes the parts of a ResourceClaim's status separately, through two synthetic subresources: <c>binding</c> for the allocation and
/// reservations, <c>driver</c> for the entries of one driver in status.devices.
/// </summary>
/// <remarks>Kubernetes: pkg/registry/resource AuthorizedForBinding, AuthorizedForDeviceStatus</remarks>
internal sealed class ClaimStatusAccess(IAuthorizer access) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Subresource == "status" && AdmissionErrors.Is(request, "resource.k8s.io", "resourceclaims");

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject? now = request.Object.Object("status"), before = request.OldObject.Object("status");
        string verb = request.IsPatch ? "patch" : "update";
        AuthorizationAttributes binding = new()
        {
            User = request.User, Verb = verb, Group = request.Definition.Group, Version = request.Definition.Version,
            Resource = request.Definition.Plural, Subresource = "binding",
        };
        List<FieldError> errors = [];
        bool binds = !JsonNode.DeepEquals(now?["allocation"], before?["allocation"])
            || !JsonNode.DeepEquals(now.Array("reservedFor") ?? [], before.Array("reservedFor") ?? []);
        if (binds && !await AllowsAsync(binding, cancellation))
        {
            errors.Add(FieldError.Forbidden(FieldPath.New("status"),
                $"changing status.allocation or status.reservedFor requires resource=\"resourceclaims/binding\", verb=\"{verb}\" "
                    + "permission at the cluster scope"));
        }

        bool isLocal = RunsOnAllocatedNode(request.User, now.Object("allocation"));
        foreach (string driver in ChangedDrivers(now, before))
        {
            AuthorizationAttributes anywhere = binding with
            {
                Verb = "arbitrary-node:" + verb, Subresource = "driver", Namespace = request.Namespace, Name = driver,
            };
            if (!(isLocal && await AllowsAsync(anywhere with { Verb = "associated-node:" + verb }, cancellation))
                && !await AllowsAsync(anywhere, cancellation))
            {
                errors.Add(FieldError.Forbidden(FieldPath.New("status", "devices"),
                    "changing status.devices requires resource=\"resourceclaims/driver\", "
                        + $"verb=\"[{(isLocal ? $"associated-node:{verb} " : "")}{anywhere.Verb}]\" permission for the driver {driver}"));
            }
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, request.Name, errors));
        }
    }

    private async ValueTask<bool> AllowsAsync(AuthorizationAttributes wanted, CancellationToken cancellation) =>
        (await access.AuthorizeAsync(wanted, cancellation)).Allowed;

    /// <summary>
    /// The drivers whose entries were added, changed or removed. Entries that are removed together with the allocation are ignored.
    /// </summary>
    private static IEnumerable<string> ChangedDrivers(JsonObject? now, JsonObject? before)
    {
        IEnumerable<JsonObject> Only(JsonObject? one, JsonObject? other) =>
            one.Items("devices").Where(d => !other.Items("devices").Any(o => JsonNode.DeepEquals(d, o)));
        return Only(now, before).Concat(now.Has("allocation") ? Only(before, now) : []).Select(static d => d.Text("driver")).Distinct()
            .Order(StringComparer.Ordinal);
    }

    /// <summary>True for a service account whose token is bound to the one node that the allocation selects by name.</summary>
    private static bool RunsOnAllocatedNode(UserInfo user, JsonObject? allocation) =>
        ServiceAccountTokens.AccountOf(user.Name) is not null
        && user.Extra.GetValueOrDefault(ServiceAccountTokens.NodeNameExtra) is [string node]
        && allocation.Object("nodeSelector").Array("nodeSelectorTerms") is [JsonObject term] && !term.HasItems("matchExpressions")
        && term.Array("matchFields") is [JsonObject field] && field.Text("key") == "metadata.name" && field.Text("operator") == "In"
        && field.Texts("values").SequenceEqual([node]);
}
