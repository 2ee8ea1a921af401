using System.Text;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Kube.Tests;

/// <summary>Builds objects from short YAML manifests, so that a test shows only the fields that matter.</summary>
internal static class YamlObject
{
    public static KubeObject Of(string yaml) => KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!);
}
