using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>Binds a pod to its node, after the reserve plugins have prepared its volumes and devices.</summary>
internal sealed class PodBinder(KubeClient client, ExtenderSet extenders)
{
    public async Task BindAsync(PodProfile profile, PodInfo pod, string node, SemaphoreSlim places, CancellationToken stopping)
    {
        IReservePlugin[] waiting = [.. profile.Reserves.Where(r => r.HasWork(pod))];
        if (waiting.Length > 0)
        {
            // Preparing can take minutes, so release the binding slot for other pods in the meantime.
            places.Release();
            try
            {
                foreach (IReservePlugin plugin in waiting)
                {
                    await plugin.PrepareAsync(pod, node, stopping);
                }
            }
            catch (StatusException e)
            {
                throw new BindingException(e.Message); // wrapped, so that a claim's NotFound or Conflict is not read as the pod's
            }
            finally
            {
                await places.WaitAsync(CancellationToken.None);
            }
        }

        if (await extenders.BindAsync(pod, node, stopping))
        {
            return;
        }

        JsonObject binding = new()
        {
            ["apiVersion"] = "v1", ["kind"] = "Binding",
            ["metadata"] = new JsonObject { ["name"] = pod.Key.Name, ["namespace"] = pod.Key.Namespace, ["uid"] = pod.Uid },
            ["target"] = new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["name"] = node },
        };
        await client.CreateAsync(Resources.Pods, pod.Key, binding, RequestOptions.For("binding"), stopping);
    }
}
