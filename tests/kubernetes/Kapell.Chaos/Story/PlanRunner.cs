using System.Diagnostics;
using System.Text.Json.Nodes;
using Kapell.Chaos.World;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Chaos.Story;

/// <summary>Executes the planned steps of one namespace and tracks the resulting desired state.</summary>
internal sealed class PlanRunner(Space space, ChaosCluster world)
{
    // A foreground deletion waits for the garbage collector, whose process may be killed repeatedly.
    private static readonly TimeSpan GoneMax = TimeSpan.FromMinutes(8);
    private readonly Dictionary<string, Wanted> _wanted = new(StringComparer.Ordinal);

    public int Done { get; private set; }

    public TimeSpan Longest { get; private set; }

    public WantedSpace Wanted => new(space.Name, [.. _wanted.Values]);

    public async Task RunAsync()
    {
        await ApplyAsync(Resources.Namespaces, "",
            new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Namespace", ["metadata"] = new JsonObject { ["name"] = space.Name } });
        await ApplyAsync(new GroupVersionResource("", "v1", "resourcequotas"), space.Name, Documents.QuotaOfAll());
        foreach (Step step in space.Steps)
        {
            await Task.Delay(step.Pause);
            long began = Stopwatch.GetTimestamp();
            await DoAsync(step);
            TimeSpan took = Stopwatch.GetElapsedTime(began);
            Longest = took > Longest ? took : Longest;
            Done++;
        }
    }

    /// <summary>Deletes the namespace with all its objects.</summary>
    public Task RemoveAllAsync() => DeleteAsync(Resources.Namespaces, new ObjectKey("", space.Name), "Background");

    private async Task DoAsync(Step step)
    {
        switch (step)
        {
            case Apply { Wanted: var wanted }:
                await ApplyAsync(Documents.ResourceOf(wanted.Work), space.Name, Documents.Of(wanted));
                if (wanted.Work is Work.Deployment or Work.StatefulSet or Work.DaemonSet)
                {
                    await ApplyAsync(Resources.Services, space.Name, Documents.ServiceOf(wanted.Name));
                }

                _wanted[wanted.Name] = wanted;
                break;
            case Remove remove:
                await DeleteAsync(Documents.ResourceOf(remove.Work), new ObjectKey(space.Name, remove.Name), remove.Propagation);
                _wanted.Remove(remove.Name);
                break;
            case RemovePod { Place: var place }:
                KubeList pods = await Patience.UntilAnsweredAsync(
                    () => world.Client.ListAsync(Resources.Pods, space.Name, CancellationToken.None));
                if (pods.Items.Count > 0)
                {
                    await RequestDeleteAsync(Resources.Pods, pods.Items[place % pods.Items.Count].Key, "Background");
                }

                break;
        }
    }

    // Server-side apply is idempotent, so it is safe to retry after a broken connection.
    private Task ApplyAsync(GroupVersionResource resource, string ns, JsonObject document) => Patience.UntilAnsweredAsync(() =>
        world.Client.PatchAsync(
            resource, new ObjectKey(ns, document["metadata"].Text("name")), PatchKind.Apply, document,
            new RequestOptions { FieldManager = "chaos", Force = true }, CancellationToken.None));

    /// <summary>Deletes an object and waits until it has disappeared, so that a later apply with its name creates a new object.</summary>
    private async Task DeleteAsync(GroupVersionResource resource, ObjectKey key, string propagation)
    {
        await RequestDeleteAsync(resource, key, propagation);
        long began = Stopwatch.GetTimestamp();
        while (await Patience.UntilAnsweredAsync(() => TryGetAsync(resource, key)) is { } left)
        {
            if (Stopwatch.GetElapsedTime(began) > GoneMax)
            {
                throw new TimeoutException(
                    $"{resource.Resource} {key} is still there {GoneMax.TotalMinutes:0} minutes after it was deleted ({propagation}): "
                        + $"{left.Metadata} {left.Status}");
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100));
        }
    }

    private Task RequestDeleteAsync(GroupVersionResource resource, ObjectKey key, string propagation) =>
        Patience.UntilAnsweredAsync(async () =>
    {
        try
        {
            return await world.Client.DeleteAsync(resource, key, new DeleteOptions { PropagationPolicy = propagation },
                CancellationToken.None);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    });

    private async Task<KubeObject?> TryGetAsync(GroupVersionResource resource, ObjectKey key)
    {
        try
        {
            return await world.Client.GetAsync(resource, key, CancellationToken.None);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}
