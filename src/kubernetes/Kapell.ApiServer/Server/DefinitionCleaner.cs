using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Kinds.CustomResources;
using Kapell.Kinds.Resources.ApiExtensions;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// The CRD finalizer: deletes the objects of a terminating CRD, waits for their finalizers, then removes its own finalizer.
/// </summary>
/// <remarks>Kubernetes: apiextensions-apiserver/pkg/controller/finalizer</remarks>
internal sealed class DefinitionCleaner(IObjectStore store, Func<ResourceDefinition, ObjectKey, CancellationToken, Task> delete,
    TimeProvider time, ILogger log)
{
    private static readonly ResourceDefinition Definitions = CustomResourceDefinitionResource.Definition;
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LastPause = TimeSpan.FromSeconds(10);
    private readonly ConcurrentDictionary<string, Task> _running = new(StringComparer.Ordinal); // by the CRD's UID

    /// <summary>
    /// True if a terminating CRD waits for this class. One without any finalizer was left by an earlier release, between two writes.
    /// </summary>
    public static bool IsAwaitedBy(JsonObject crd) => !crd.Object("metadata").Texts("finalizers").Any()
        || crd.Object("metadata").Texts("finalizers").Contains(CustomResourceDefinitionResource.Cleanup);

    /// <summary>Starts the cleanup of a CRD. Idempotent, so it can be called for each watch event.</summary>
    public void Begin(JsonObject crd, CancellationToken stopping)
    {
        string uid = crd.Object("metadata").Text("uid");
        TaskCompletionSource begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
        if (_running.TryAdd(uid, begun.Task))
        {
            _ = RunAsync(uid, crd, begun, stopping);
        }
    }

    private async Task RunAsync(string uid, JsonObject crd, TaskCompletionSource begun, CancellationToken stopping)
    {
        string name = crd.Object("metadata").Text("name");
        TimeSpan pause = FirstPause;
        try
        {
            while (!await TryFinishAsync(new ObjectKey("", name), uid, crd, stopping))
            {
                await time.DelayAsync(pause, stopping);
                pause = pause * 2 < LastPause ? pause * 2 : LastPause;
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The cleanup resumes at the next start of the server.
        }
        finally
        {
            _running.TryRemove(uid, out _);
            begun.SetResult();
        }
    }

    /// <returns>True if the cleanup is finished, or the CRD was deleted or recreated.</returns>
    private async Task<bool> TryFinishAsync(ObjectKey key, string uid, JsonObject crd, CancellationToken stopping)
    {
        try
        {
            if (await store.GetAsync(Definitions, key, stopping) is not { } there || there.Uid != uid || !IsAwaitedBy(there.ToNode()))
            {
                return true;
            }

            ResourceDefinition objects = CustomDefinitions.Stored(crd);
            ObjectList left = await store.ListAsync(objects, "", stopping);
            foreach (KubeObject one in left.Items.Where(static o => !o.IsDeleting))
            {
                await DeleteAsync(objects, one.Key, stopping);
            }

            if (left.Items.Count > 0)
            {
                return false;
            }

            await ReleaseAsync(there, stopping);
            return true;
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            return false; // the next attempt sees whether the CRD was deleted or only changed
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            HttpLog.DefinitionFailed(log, key.Name, e);
            return false;
        }
    }

    private async Task DeleteAsync(ResourceDefinition objects, ObjectKey key, CancellationToken stopping)
    {
        try
        {
            await delete(objects, key, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The object was deleted concurrently, which is the desired result.
        }
    }

    /// <summary>Removes the finalizer, or the CRD if it has no other. Either is one write, so no failure leaves a state between.</summary>
    private async Task ReleaseAsync(KubeObject crd, CancellationToken stopping)
    {
        Preconditions same = new(crd.Uid, crd.ResourceVersion);
        if (crd.Metadata.Items("finalizers").All(IsCleanup))
        {
            await store.DeleteAsync(Definitions, crd.Key, same, stopping);
            return;
        }

        await store.UpdateAsync(Definitions, crd.Key, same, static current =>
        {
            JsonObject metadata = current.ObjectOrNew("metadata");
            metadata["finalizers"] = new JsonArray(
                [.. metadata.Texts("finalizers").Where(static f => f != CustomResourceDefinitionResource.Cleanup)
                    .Select(static f => (JsonNode)f)]);
            return current;
        }, stopping);
    }

    private static bool IsCleanup(System.Text.Json.JsonElement finalizer) =>
        finalizer.ToString() == CustomResourceDefinitionResource.Cleanup;
}
