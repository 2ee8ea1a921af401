using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>certificates.k8s.io/v1 PodCertificateRequest: a kubelet's request for the certificate of a projected volume.</summary>
/// <remarks>Kubernetes: pkg/registry/certificates/podcertificaterequest</remarks>
internal static class PodCertificateResource
{
    private const string Group = "certificates.k8s.io", Kind = "PodCertificateRequest";
    private const long DefaultSeconds = 24 * 60 * 60;

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = Group, Version = "v1", Kind = Kind, Plural = "podcertificaterequests", Singular = "podcertificaterequest",
        Namespaced = true, SchemaName = "io.k8s.api.certificates.v1." + Kind, StorageKey = "podcertificaterequests",
        UnconditionalUpdate = false,
        Default = static o => o.ObjectOrNew("spec").Default("maxExpirationSeconds", DefaultSeconds),
        PrepareForCreate = Strategies.CreateWithEmptyStatus,
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        ValidateCreate = PodCertificateValidation.Create,
        ValidateUpdate = Validating.SpecIsImmutable,
        Subresources = [Strategies.Status($"{Group}/v1 {Kind}", PrepareStatus, PodCertificateValidation.Status, Strategies.UsersMetadata)],
        SelectableFields = new Dictionary<string, Func<JsonElement, string>>
        {
            ["spec.signerName"] = static o => o.Get("spec").Text("signerName"),
            ["spec.podName"] = static o => o.Get("spec").Text("podName"),
            ["spec.nodeName"] = static o => o.Get("spec").Text("nodeName"),
        },
        Columns =
        [
            Columns.Name, Columns.Text("PodName", "The pod that gets the certificate."),
            Columns.Text("ServiceAccountName", "The service account of the pod."), Columns.Text("NodeName", "The node of the pod."),
            Columns.Text("SignerName", "The requested signer."),
            Columns.Text("State", "Whether the request is pending, issued, denied or failed."),
            Columns.Text("UnverifiedUserAnnotations", "What the author of the pod tells the signer.", 1),
        ],
        Row = static (o, _) =>
        [
            Columns.NameOf(o), o.Get("spec").Text("podName"), o.Get("spec").Text("serviceAccountName"), o.Get("spec").Text("nodeName"),
            o.Get("spec").Text("signerName"),
            o.Get("status").Items("conditions").Select(static c => c.Text("type")).FirstOrDefault("Pending"),
            Columns.Labels(o.Get("spec").TextMap("unverifiedUserAnnotations")),
        ],
    };

    private static void PrepareStatus(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        Strategies.UpdateOnlyStatus(updated, old, facts);
        // The clock skew of notBefore is checked here, because validation functions do not get the server's time.
        if (PodCertificateValidation.ClockError(updated, old, facts.Now) is { } error)
        {
            throw new StatusException(Status.Invalid(new GroupKind(Group, Kind), old.Object("metadata").Text("name"), [error]));
        }
    }
}
