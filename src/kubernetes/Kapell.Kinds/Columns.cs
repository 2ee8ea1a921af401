using System.Text.Json;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>Table columns and cells that many kinds share in <c>kubectl get</c>.</summary>
/// <remarks>Kubernetes: pkg/printers/internalversion</remarks>
internal static class Columns
{
    public const string None = "<none>";

    private const string ContainersText = "The template's containers.";
    private const string ImagesText = "The template's images.";

    public static PrinterColumn Name { get; } = new("Name", "string", "What the object is called.", 0, "name");

    public static PrinterColumn Age { get; } = new("Age", "string", "Time since the server created the object.");

    public static PrinterColumn Containers { get; } = new("Containers", "string", ContainersText, 1);

    public static PrinterColumn Images { get; } = new("Images", "string", ImagesText, 1);

    public static PrinterColumn Selector { get; } = new("Selector", "string", "The labels of the pods that it selects.", 1);

    /// <summary>The last columns of every workload with a pod template.</summary>
    public static IReadOnlyList<PrinterColumn> OfTemplate { get; } = [Age, Containers, Images, Selector];

    /// <summary>The cells for the columns of <see cref="OfTemplate"/>.</summary>
    public static object?[] CellsOfTemplate(JsonElement o, DateTimeOffset now)
    {
        JsonElement spec = o.Get("spec"), pod = spec.Get("template", "spec");
        return [HumanDuration.Age(o, now), ContainerNames(pod), ContainerImages(pod), LabelSelector(spec.Get("selector"))];
    }

    public static PrinterColumn Text(string name, string description, int priority = 0) => new(name, "string", description, priority);

    public static PrinterColumn Number(string name, string description, int priority = 0) => new(name, "integer", description, priority);

    public static string NameOf(JsonElement o) => o.Get("metadata").Text("name");

    public static string AgeOf(ObjectMetaView metadata, DateTimeOffset now) => HumanDuration.Since(metadata.CreationTimestamp, now);

    public static string ContainerNames(JsonElement podSpec) => string.Join(',', podSpec.Items("containers").Select(c => c.Text("name")));

    public static string ContainerImages(JsonElement podSpec) => string.Join(',', podSpec.Items("containers").Select(c => c.Text("image")));

    /// <summary>Formats labels as <c>a=b,c=d</c>, sorted by key.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/labels FormatLabels</remarks>
    public static string Labels(IReadOnlyDictionary<string, string> labels) => labels.Count == 0
        ? None
        : string.Join(',', labels.OrderBy(p => p.Key, StringComparer.Ordinal).Select(p => p.Key + "=" + p.Value));

    /// <summary>Formats a label selector object as text.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/apis/meta/v1 FormatLabelSelector</remarks>
    public static string LabelSelector(JsonElement selector)
    {
        List<(string Key, string Text)> parts = [];
        foreach ((string key, string value) in selector.TextMap("matchLabels"))
        {
            parts.Add((key, key + "=" + value));
        }

        foreach (JsonElement e in selector.Items("matchExpressions"))
        {
            string key = e.Text("key");
            string values = string.Join(',', e.Items("values").Select(v => v.GetString()).Order(StringComparer.Ordinal));
            string? text = e.Text("operator") switch
            {
                "In" => $"{key} in ({values})",
                "NotIn" => $"{key} notin ({values})",
                "Exists" => key,
                "DoesNotExist" => "!" + key,
                _ => null,
            };
            if (text is null)
            {
                return "<error>";
            }

            parts.Add((key, text));
        }

        return parts.Count == 0 ? None : string.Join(',', parts.OrderBy(p => p.Key, StringComparer.Ordinal).Select(p => p.Text));
    }

    public static string OrNone(string text) => text.Length == 0 ? None : text;
}
