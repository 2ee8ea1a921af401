using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds the finalizers that keep an object until nothing uses it.</summary>
internal static class ProtectionFinalizers
{
    public static void Add(AdmissionRequest request, string finalizer)
    {
        JsonObject metadata = request.Object!.ObjectOrNew("metadata");
        if (metadata.Array("finalizers") is not { } finalizers)
        {
            metadata["finalizers"] = finalizers = [];
        }

        if (!finalizers.Any(f => f.AsText() == finalizer))
        {
            finalizers.Add((JsonNode)finalizer);
        }
    }
}
