using Kapell.Machinery;

namespace Kapell.ApiServer.Subresources;

/// <summary>Selects and validates the container for logs, exec and attach, with upstream's error messages.</summary>
/// <remarks>Kubernetes: pkg/registry/core/pod/strategy.go</remarks>
internal static class PodContainers
{
    public static string Choose(KubeObject pod, string wanted)
    {
        string[] containers = Names(pod, "containers");
        if (wanted.Length > 0)
        {
            return containers.Concat(Names(pod, "initContainers")).Concat(Names(pod, "ephemeralContainers")).Contains(wanted)
                ? wanted
                : throw new StatusException(Status.BadRequest($"container {wanted} is not valid for pod {pod.Name}"));
        }

        if (containers.Length == 1)
        {
            return containers[0];
        }

        if (containers.Length == 0)
        {
            throw new StatusException(Status.BadRequest($"a container name must be specified for pod {pod.Name}"));
        }

        string text = $"a container name must be specified for pod {pod.Name}, choose one of: [{string.Join(' ', containers)}]";
        string[] init = Names(pod, "initContainers");
        string[] ephemeral = Names(pod, "ephemeralContainers");
        text += init.Length > 0 ? $" or one of the init containers: [{string.Join(' ', init)}]" : "";
        text += ephemeral.Length > 0 ? $" or one of the ephemeral containers: [{string.Join(' ', ephemeral)}]" : "";
        throw new StatusException(Status.BadRequest(text));
    }

    public static void DemandHost(KubeObject pod)
    {
        if (pod.Spec.Text("nodeName").Length == 0)
        {
            throw new StatusException(Status.BadRequest($"pod {pod.Name} does not have a host assigned"));
        }
    }

    private static string[] Names(KubeObject pod, string list) => [.. pod.Spec.Items(list).Select(c => c.Text("name"))];
}
