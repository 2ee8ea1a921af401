using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Sets the image pull policy of pods to Always, so that a pod needs registry credentials even for an image that is cached on its node.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/alwayspullimages</remarks>
internal sealed class AlwaysPullImages : IAdmission
{
    private const string Always = "Always";
    private static readonly string[] Lists = ["initContainers", "containers", "ephemeralContainers"];

    /// <summary>Includes the ephemeralcontainers subresource, because ephemeral containers name images too.</summary>
    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && AdmissionErrors.Is(request, "", "pods")
        && request.Subresource is "" or "ephemeralcontainers" && request.New is not null;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        foreach ((JsonObject holder, string field, _) in New(request))
        {
            holder[field] = Always;
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string[] faults =
        [
            .. New(request).Where(static p => p.Holder.Text(p.Field) != Always)
                .Select(static p => FieldError.NotSupported(p.Path.Child(p.Field), p.Holder.Text(p.Field), [Always]).ToString()),
        ];
        return faults.Length == 0 ? ValueTask.CompletedTask
            : throw AdmissionErrors.Forbidden(request, faults.Length == 1 ? faults[0] : $"[{string.Join(", ", faults)}]");
    }

    /// <summary>The pull policy fields of all containers and image volumes whose image is new in the pod.</summary>
    private static IEnumerable<(JsonObject Holder, string Field, FieldPath Path)> New(AdmissionRequest request)
    {
        HashSet<string> before = [.. All(request.OldObject).Select(static p => p.Image)];
        return All(request.Object).Where(p => request.OldObject is null || !before.Contains(p.Image))
            .Select(static p => (p.Holder, p.Field, p.Path));
    }

    private static IEnumerable<(JsonObject Holder, string Field, string Image, FieldPath Path)> All(JsonObject? pod)
    {
        JsonObject? spec = pod.Object("spec");
        foreach (string list in Lists)
        {
            int i = 0;
            foreach (JsonNode? container in spec.Array(list) ?? [])
            {
                if (container is JsonObject one)
                {
                    yield return (one, "imagePullPolicy", one.Text("image"), FieldPath.New("spec", list).Index(i));
                }

                i++;
            }
        }

        int at = 0;
        foreach (JsonNode? volume in spec.Array("volumes") ?? [])
        {
            if (volume.Object("image") is { } image)
            {
                yield return (image, "pullPolicy", image.Text("reference"), FieldPath.New("spec", "volumes").Index(at).Child("image"));
            }

            at++;
        }
    }
}
