using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>A snapshot of all objects of the cluster's zone, and its JSON file format.</summary>
internal sealed record ZoneSnapshot(IReadOnlyList<KubeObject> Namespaces, IReadOnlyList<KubeObject> Services,
    IReadOnlyList<KubeObject> Slices)
{
    /// <summary>See <see cref="CustomZones"/>.</summary>
    public KubeObject? Custom { get; init; }

    public void Write(Stream file)
    {
        using Utf8JsonWriter writer = new(file);
        writer.WriteStartObject();
        Write(writer, "namespaces", Namespaces);
        Write(writer, "services", Services);
        Write(writer, "endpointslices", Slices);
        Write(writer, "configmaps", Custom is null ? [] : [Custom]);
        writer.WriteEndObject();
    }

    /// <exception cref="JsonException">The file is damaged.</exception>
    public static ZoneSnapshot Read(Stream file)
    {
        using JsonDocument document = JsonDocument.Parse(file);
        return new ZoneSnapshot(Read(document, "namespaces"), Read(document, "services"), Read(document, "endpointslices"))
        {
            Custom = Read(document, "configmaps").FirstOrDefault(),
        };
    }

    private static void Write(Utf8JsonWriter writer, string name, IReadOnlyList<KubeObject> objects)
    {
        writer.WriteStartArray(name);
        foreach (KubeObject o in objects)
        {
            writer.WriteRawValue(o.Utf8, skipInputValidation: true);
            if (writer.BytesPending > 1 << 16)
            {
                writer.Flush();
            }
        }

        writer.WriteEndArray();
    }

    private static KubeObject[] Read(JsonDocument document, string name) => [.. document.RootElement.Items(name).Select(KubeObject.From)];
}
