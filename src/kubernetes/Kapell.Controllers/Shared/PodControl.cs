using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>Creates and deletes pods for a controller, and records events on their owner.</summary>
/// <remarks>Kubernetes: pkg/controller/controller_utils.go RealPodControl</remarks>
internal sealed class PodControl(KubeClient client, EventRecorder events)
{
    private const int BatchMax = 64;

    /// <summary>Builds a pod from a template, with a controller reference to the owner.</summary>
    public static JsonObject FromTemplate(JsonElement template, KubeObject owner)
    {
        JsonElement meta = template.Get("metadata");
        JsonObject metadata = new() { ["generateName"] = owner.Name + "-" };
        foreach (string field in (ReadOnlySpan<string>)["labels", "annotations", "finalizers"])
        {
            if (meta.Has(field))
            {
                metadata[field] = meta.Get(field).Node();
            }
        }

        metadata["ownerReferences"] = new JsonArray(Owners.ControllerReference(owner));
        return new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Pod", ["metadata"] = metadata, ["spec"] = template.Get("spec").Object(),
        };
    }

    public async Task<KubeObject> CreateAsync(KubeObject owner, JsonObject pod, CancellationToken cancellation)
    {
        try
        {
            KubeObject created = await client.CreateAsync(Resources.Pods, owner.Namespace, pod, cancellation);
            events.Normal(owner, "SuccessfulCreate", $"Created pod: {created.Name}");
            return created;
        }
        catch (StatusException e)
        {
            if (!IsNamespaceTerminating(e))
            {
                events.Warning(owner, "FailedCreate", $"Error creating: {e.Message}");
            }

            throw;
        }
    }

    /// <summary>Deletes pods concurrently and expects their deletion. Returns those that are deleted, and the first failure.</summary>
    public async Task<(List<KubeObject> Deleted, Exception? Failure)> DeleteAllAsync(
        KubeObject owner, IReadOnlyList<KubeObject> pods, Expectations expectations, CancellationToken cancellation)
    {
        expectations.ExpectDeletions(owner.Key, pods.Select(p => p.Uid));
        Task<bool>[] requests = [.. pods.Select(p => DeleteAsync(owner, p, cancellation))];
        List<KubeObject> deleted = [];
        Exception? first = null;
        foreach ((KubeObject pod, Task<bool> request) in pods.Zip(requests))
        {
            Exception? failure = await Retries.FailureOfAsync(request);
            if (failure is null)
            {
                deleted.Add(pod);
            }

            if (failure is not null || !await request)
            {
                expectations.DeletionObserved(owner.Key, pod.Uid);
            }

            first ??= failure;
        }

        return (deleted, first);
    }

    /// <summary>Deletes a pod. Returns false if it was already deleted or recreated.</summary>
    private async Task<bool> DeleteAsync(KubeObject owner, KubeObject pod, CancellationToken cancellation)
    {
        try
        {
            await client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { PreconditionUid = pod.Uid }, cancellation);
            events.Normal(owner, "SuccessfulDelete", $"Deleted pod: {pod.Name}");
            return true;
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            return false;
        }
        catch (StatusException e)
        {
            events.Warning(owner, "FailedDelete", $"Error deleting: {e.Message}");
            throw;
        }
    }

    public static bool IsNamespaceTerminating(StatusException e) =>
        e.Code == 403 && (e.Status.Causes.Any(c => c.Reason == "NamespaceTerminating")
            || e.Message.Contains("because it is being terminated", StringComparison.Ordinal));

    /// <summary>
    /// Makes the calls in concurrent batches of 1, 2, 4, ..., capped to leave API capacity for other controllers. Stops after the first
    /// batch with a failure, which it returns.
    /// </summary>
    /// <remarks>Kubernetes: pkg/controller/replicaset/replica_set.go slowStartBatch</remarks>
    public static async Task<(int Succeeded, Exception? Failure)> SlowStartAsync(int count, Func<int, Task> call)
    {
        int done = 0;
        Exception? failure = null;
        for (int batch = 1; done < count && failure is null; batch = Math.Min(2 * batch, BatchMax))
        {
            int size = Math.Min(batch, count - done);
            int start = done;
            Task[] tasks = [.. Enumerable.Range(start, size).Select(call)];
            foreach (Task task in tasks)
            {
                try
                {
                    await task;
                    done++;
                }
                catch (Exception e) when (e is StatusException or HttpRequestException or TimeoutException or IOException)
                {
                    failure ??= e;
                }
            }
        }

        return (done, failure);
    }
}
