using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.SystemTests.Harness;

/// <summary>Reads parts of an object's status. A missing part is an undefined element, whose fields are empty.</summary>
internal static class ObjectStatus
{
    public static JsonElement Condition(this KubeObject of, string type) =>
        of.Status.Items("conditions").FirstOrDefault(condition => condition.Text("type") == type);

    public static bool Is(this KubeObject of, string condition) => of.Condition(condition).Text("status") == "True";

    /// <summary>The status of a pod's first container.</summary>
    public static JsonElement Container(this KubeObject pod) => pod.Status.Items("containerStatuses").FirstOrDefault();
}
