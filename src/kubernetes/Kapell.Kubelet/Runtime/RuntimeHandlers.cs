using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Resolves a pod's RuntimeClass to its runtime handler.</summary>
/// <remarks>Kubernetes: pkg/kubelet/runtimeclass</remarks>
internal sealed class RuntimeHandlers(IObjectSource objects)
{
    /// <returns>The handler's name; empty for the runtime's default.</returns>
    /// <exception cref="StartException">The RuntimeClass does not exist.</exception>
    public async Task<string> OfAsync(Pod pod, CancellationToken cancellation)
    {
        string name = pod.Spec.Text("runtimeClassName");
        if (name.Length == 0)
        {
            return "";
        }

        KubeObject found = await objects.GetAsync(Resources.RuntimeClasses, "", name, cancellation)
            ?? throw new StartException("CreatePodSandboxError",
                $"failed to get RuntimeClass {name}: runtimeclass.node.k8s.io \"{name}\" not found");
        return found.Root.Text("handler");
    }
}
