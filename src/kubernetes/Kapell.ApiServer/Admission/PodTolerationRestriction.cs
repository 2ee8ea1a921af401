using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Adds a namespace's default tolerations to its pods, and refuses tolerations outside the namespace's allow list. Both come from
/// annotations.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/podtolerationrestriction</remarks>
internal sealed class PodTolerationRestriction(IObjectLookup objects) : IAdmission
{
    private const string Defaults = "scheduler.alpha.kubernetes.io/defaultTolerations";
    private const string Allowed = "scheduler.alpha.kubernetes.io/tolerationsWhitelist";

    public bool Handles(AdmissionRequest request) =>
        AdmissionErrors.IsPod(request) && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update;

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonArray given = request.Operation == AdmissionOperation.Create ? await ReadAsync(request, Defaults, cancellation) : [];
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        foreach (JsonNode? toleration in given)
        {
            if (spec.Array("tolerations") is not { } there)
            {
                spec["tolerations"] = there = [];
            }

            if (!there.Any(t => Covers(t, toleration)))
            {
                there.Add(toleration!.DeepClone());
            }
        }
    }

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonArray allowed = await ReadAsync(request, Allowed, cancellation);
        JsonArray there = request.Object.Object("spec")?.Array("tolerations") ?? [];
        if (allowed.Count > 0 && !there.All(t => allowed.Any(a => Covers(a, t))))
        {
            throw AdmissionErrors.Forbidden(request,
                "pod tolerations (possibly merged with namespace default tolerations) conflict with its namespace whitelist");
        }
    }

    private async ValueTask<JsonArray> ReadAsync(AdmissionRequest request, string annotation, CancellationToken cancellation)
    {
        KubeObject? space = await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
        if (space?.Annotations.GetValueOrDefault(annotation) is not { Length: > 0 } text)
        {
            return [];
        }

        try
        {
            return JsonNode.Parse(text) as JsonArray ?? throw new JsonException("a list is expected");
        }
        catch (JsonException e)
        {
            throw AdmissionErrors.Forbidden(request,
                $"annotation {annotation} of namespace \"{request.Namespace}\" is not a list of tolerations: {e.Message}");
        }
    }

    /// <summary>True if <paramref name="wide"/> tolerates everything that <paramref name="narrow"/> does.</summary>
    public static bool Covers(JsonNode? wide, JsonNode? narrow)
    {
        bool exists = wide.Text("operator") == "Exists";
        bool key = wide.Text("key") == narrow.Text("key") || (wide.Text("key").Length == 0 && exists);
        bool effect = wide.Text("effect").Length == 0 || wide.Text("effect") == narrow.Text("effect");
        bool value = exists || (narrow.Text("operator") != "Exists" && wide.Text("value") == narrow.Text("value"));
        long? most = wide?["tolerationSeconds"].AsLong();
        return key && effect && value && (most is null || narrow?["tolerationSeconds"].AsLong() <= most);
    }
}
