using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.VolumeBinding;

/// <summary>Sets the selected-node annotation on a pod's unbound claims, and waits until they are bound.</summary>
internal sealed class VolumeBindingWait(KubeClient client, Informer claims, TimeSpan patience, TimeProvider time)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    /// <exception cref="TimeoutException">The claims were not bound in time, or the provisioner rejected the node.</exception>
    public async Task BindAsync(IReadOnlyList<KubeObject> waiting, string node, CancellationToken stopping)
    {
        foreach (KubeObject claim in waiting.Where(c => c.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode) != node))
        {
            JsonObject patch = new() { ["metadata"] =
                new JsonObject { ["annotations"] = new JsonObject { [VolumeAnnotations.SelectedNode] = node } } };
            await client.PatchAsync(Resources.PersistentVolumeClaims, claim.Key, PatchKind.Merge, patch, stopping);
        }

        long began = time.GetTimestamp();
        HashSet<ObjectKey> seen = [];
        while (waiting.Any(c => !IsReady(c.Key)))
        {
            if (time.GetElapsedTime(began) > patience || waiting.Any(c => IsTakenBack(c.Key)))
            {
                throw new TimeoutException("binding volumes: no volume was made for " + string.Join(", ", waiting.Select(c => c.Key)));
            }

            await time.DelayAsync(Pause, stopping);
        }

        bool IsReady(ObjectKey key) => claims.Get(key) is { } claim && VolumeMatch.IsBound(claim);

        // A provisioner that cannot provision for the node removes the selected-node annotation.
        bool IsTakenBack(ObjectKey key)
        {
            if (claims.Get(key)?.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode) == node)
            {
                seen.Add(key);
                return false;
            }

            return seen.Contains(key);
        }
    }
}
