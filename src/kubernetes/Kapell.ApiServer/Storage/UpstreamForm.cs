using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.Storage;

/// <summary>Reads objects that upstream's API servers stored: most are protobuf, and some are in an older API version.</summary>
internal static class UpstreamForm
{
    /// <summary>Upstream's older storage versions, mapped to the version with the same fields that is stored here.</summary>
    /// <remarks>Kubernetes: pkg/kubeapiserver/default_storage_factory_builder.go</remarks>
    private static readonly Dictionary<string, string> Renamed = new(StringComparer.Ordinal)
    {
        ["certificates.k8s.io/v1beta1"] = "certificates.k8s.io/v1", ["coordination.k8s.io/v1beta1"] = "coordination.k8s.io/v1",
        ["flowcontrol.apiserver.k8s.io/v1beta3"] = "flowcontrol.apiserver.k8s.io/v1",
        ["networking.k8s.io/v1beta1"] = "networking.k8s.io/v1", ["policy/v1beta1"] = "policy/v1",
        ["resource.k8s.io/v1beta2"] = "resource.k8s.io/v1",
        ["scheduling.k8s.io/v1beta1"] = "scheduling.k8s.io/v1", ["storage.k8s.io/v1beta1"] = "storage.k8s.io/v1",
    };

    /// <returns>The object in Kapell's storage format; null if the value already has that format.</returns>
    /// <exception cref="JsonException">The value is malformed, or of an unknown kind.</exception>
    public static byte[]? Renewed(string storageKey, ReadOnlyMemory<byte> value)
    {
        if (value.Span.StartsWith(ProtobufEnvelope.Magic))
        {
            return ToJson(value);
        }

        // CRDs can be large, so search the bytes for the old version before parsing.
        if (storageKey != OldDefinition.StorageKey || value.Span.IndexOf("\"apiextensions.k8s.io/v1beta1\""u8) < 0)
        {
            return null;
        }

        JsonObject definition = JsonBytes.ParseObject(value.Span);
        if (definition.Text("apiVersion") != OldDefinition.ApiVersion)
        {
            return null;
        }

        OldDefinition.Renew(definition);
        return JsonBytes.Of(definition);
    }

    private static byte[] ToJson(ReadOnlyMemory<byte> value)
    {
        try
        {
            return ProtobufDecoder.ToJson(value, Find);
        }
        catch (WireFormatException e)
        {
            throw new JsonException(e.Message, e);
        }
    }

    private static TypeSchema? Find(string apiVersion, string kind) =>
        (Renamed.TryGetValue(apiVersion, out string? now) ? RequestBodies.SchemaOf(now, kind) : null)
            ?? RequestBodies.SchemaOf(apiVersion, kind);
}
