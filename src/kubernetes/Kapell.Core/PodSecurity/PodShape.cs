using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>The metadata and spec of a pod or pod template: the input of the Pod Security checks.</summary>
public readonly record struct PodShape(JsonElement Metadata, JsonElement Spec)
{
    private static readonly string[] ContainerLists = ["initContainers", "containers", "ephemeralContainers"];

    /// <summary>All init, regular and ephemeral containers.</summary>
    public IEnumerable<JsonElement> Containers
    {
        get
        {
            foreach (string list in ContainerLists)
            {
                foreach (JsonElement container in Spec.Items(list))
                {
                    yield return container;
                }
            }
        }
    }

    /// <summary>The pod-level securityContext.</summary>
    public JsonElement Context => Spec.Get("securityContext");

    /// <summary>True if the pod runs in its own user namespace (<c>hostUsers: false</c>), where root is unprivileged on the host.</summary>
    public bool HasOwnUsers => Spec.Has("hostUsers") && !Spec.Bool("hostUsers");

    /// <summary>True if spec.os.name is <c>windows</c>.</summary>
    public bool IsWindows => Spec.Get("os").Text("name") == "windows";

    /// <summary>Returns the names of the containers that satisfy the condition.</summary>
    public List<string> Named(Func<JsonElement, bool> condition) => [.. Containers.Where(condition).Select(c => c.Text("name"))];
}
