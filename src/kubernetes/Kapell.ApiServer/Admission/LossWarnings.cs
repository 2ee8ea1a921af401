using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.ApiServer.Admission;

/// <summary>Warns of writes that will lose data, but that upstream admits.</summary>
internal sealed class LossWarnings(Func<IEnumerable<KubeObject>> nodes) : IAdmission
{
    public const string Name = "LossWarnings";
    private const string KeptFieldsPrefix = "conversion.kapell.io/", NodePodLabel = "kapell.io/node-pod";
    private const int NamesMax = 5;

    public bool Handles(AdmissionRequest request) => request.Subresource.Length == 0 && request.Operation switch
    {
        AdmissionOperation.Create => PodSecurityAdmission.PathOfPod(request) is not null,
        AdmissionOperation.Update => request.Definition.Group.Length > 0,
        _ => false,
    };

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (AdmissionErrors.Is(request, "apiextensions.k8s.io", "customresourcedefinitions"))
        {
            Warn(request, DroppedFields(request.OldObject!, request.Object!),
                "the stored objects may lose these fields at their next write, unless you apply the former definition again");
        }
        else if (PodSecurityAdmission.PathOfPod(request) is { } path)
        {
            Warn(request, FleetingVolumes(request, path), "this cluster's nodes are pods, and these hostPath volumes end with them; "
                + "keep files in a PersistentVolumeClaim");
        }
        else if (request.Old!.Bytes.AsSpan().IndexOf("conversion.kapell.io/"u8) >= 0)
        {
            Warn(request, KeptVersions(request.OldObject).Except(KeptVersions(request.Object)),
                "this write lacks an annotation, and so drops the fields that only another version has");
        }

        return ValueTask.CompletedTask;
    }

    private static void Warn(AdmissionRequest request, IEnumerable<string> lost, string warning)
    {
        string[] names = [.. lost];
        if (names.Length > 0)
        {
            string more = names.Length > NamesMax ? $" and {names.Length - NamesMax} more" : "";
            request.Warnings.Add($"{warning}: {string.Join(", ", names.Take(NamesMax))}{more}");
        }
    }

    // Validation refuses to remove a version that objects are stored in, so the removal of a whole version loses nothing. The fields
    // that every object has are never pruned.
    private static IEnumerable<string> DroppedFields(JsonObject before, JsonObject after) =>
        DefinitionChange.Dropped(before, after, withVersions: false)
            .Where(static path => path.Split('.') is not [_, "apiVersion" or "kind" or "metadata", ..]);

    private static IEnumerable<string> KeptVersions(JsonObject? stored) => (stored.Object("metadata", "annotations") ?? [])
        .Select(static annotation => annotation.Key).Where(static key => key.StartsWith(KeptFieldsPrefix, StringComparison.Ordinal));

    private IEnumerable<string> FleetingVolumes(AdmissionRequest request, string[] path)
    {
        byte[] json = request.New!.Bytes;
        bool isNodeAgent = request.Definition.Plural == "daemonsets";
        if (isNodeAgent || json.AsSpan().IndexOf("\"hostPath\""u8) < 0)
        {
            return [];
        }

        // Nobody reads the warnings that a controller gets.
        KubeObject workload = new(json);
        if (workload.Metadata.Has("ownerReferences") || !nodes().Any(static node => node.Labels.ContainsKey(NodePodLabel)))
        {
            return [];
        }

        JsonElement spec = workload.Root.Get([.. path, "spec"]);
        IEnumerable<string> written = spec.Items("containers").Concat(spec.Items("initContainers"))
            .SelectMany(static container => container.Items("volumeMounts"))
            .Where(static mount => !mount.Bool("readOnly")).Select(static mount => mount.Text("name"));
        return spec.Items("volumes").Where(static v => v.Has("hostPath")).Select(static v => v.Text("name")).Intersect(written);
    }
}
