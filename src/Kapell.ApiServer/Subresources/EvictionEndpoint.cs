using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Verbs;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves pods/eviction: a graceful deletion that a PodDisruptionBudget may refuse.</summary>
/// <remarks>Kubernetes: pkg/registry/core/pod/storage/eviction.go</remarks>
internal sealed class EvictionEndpoint(IObjectStore store, ResourceDefinition pods, ResourceDefinition? budgets, AdmissionChain admission,
    TimeProvider time) : ISubresourceEndpoint
{
    private const int RetrySeconds = 10;
    private const long GraceDefault = 30;

    public GroupResource Resource => pods.GroupResource;

    public string Subresource => "eviction";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", "pods"), "pods/eviction", "", true, new GroupVersionKind("policy", "v1", "Eviction"),
        ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject eviction = await EndpointJson.ReadAsync(context, "policy/v1", "Eviction", cancellation);
        if (eviction.Object("metadata").Text("name") is { } name && name != info.Name)
        {
            throw new StatusException(Status.BadRequest("name in URL does not match name in Eviction object"));
        }

        JsonObject? options = eviction.Object("deleteOptions");
        JsonObject? demands = options.Object("preconditions");
        bool dryRun = QueryOptions.DryRun(context.Request.Query["dryRun"], "CreateOptions") || options.Array("dryRun") is { Count: > 0 };
        ObjectKey key = new(info.Namespace, info.Name);
        KubeObject pod = await store.GetAsync(pods, key, cancellation) ?? throw new StatusException(Status.NotFound(Resource, info.Name));
        // Admission and the budget judge this pod, so a pod that replaces it under the same name must stay.
        Preconditions preconditions = new(NullIfEmpty(demands.Text("uid")) ?? pod.Uid, NullIfEmpty(demands.Text("resourceVersion")));
        AdmissionRequest request = new()
        {
            Operation = AdmissionOperation.Create, Definition = pods, Subresource = Subresource, Namespace = info.Namespace,
            Name = info.Name, Object = eviction,
            User = user, DryRun = dryRun, AuditAnnotations = context.AuditAnnotations(),
        };
        await admission.MutateAsync(request, cancellation);
        await admission.ValidateAsync(request, cancellation);
        context.AddWarnings(request.Warnings);
        await SpendBudgetAsync(pod, dryRun, cancellation);
        if (!dryRun)
        {
            await DeleteAsync(key, preconditions, options?["gracePeriodSeconds"].AsGrace(), cancellation);
        }

        await EndpointJson.WriteSuccessAsync(context, cancellation);
    }

    private static string? NullIfEmpty(string text) => text.Length == 0 ? null : text;

    /// <summary>Decrements disruptionsAllowed of the PodDisruptionBudget that selects the pod, if there is one.</summary>
    private async Task SpendBudgetAsync(KubeObject pod, bool dryRun, CancellationToken cancellation)
    {
        if (budgets is null || pod.Status.Text("phase") is "Succeeded" or "Failed" or "Pending" || pod.IsDeleting)
        {
            return;
        }

        ObjectList all = await store.ListAsync(budgets, pod.Namespace, cancellation);
        KubeObject[] matching = [.. all.Items.Where(b => LabelSelector.FromJson(b.Spec.Get("selector")).Matches(pod.Labels))];
        if (matching.Length > 1)
        {
            throw new StatusException(
                Status.InternalError("This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."));
        }

        if (matching.Length == 0)
        {
            return;
        }

        if (!ObjectConditions.IsReady(pod) && MayGoUnhealthy(matching[0]))
        {
            return;
        }

        await store.UpdateAsync(budgets, matching[0].Key, null, budget =>
        {
            Spend(budget, pod.Name);
            return dryRun ? null : budget;
        }, cancellation);
    }

    /// <summary>
    /// True if the budget's unhealthyPodEvictionPolicy allows evicting an unready pod without using up a disruption (KEP-3017).
    /// </summary>
    private static bool MayGoUnhealthy(KubeObject budget)
    {
        long desired = budget.Status.Long("desiredHealthy");
        return budget.Spec.Text("unhealthyPodEvictionPolicy") == "AlwaysAllow"
            || (desired > 0 && budget.Status.Long("currentHealthy") >= desired);
    }

    private void Spend(JsonObject budget, string pod)
    {
        JsonObject status = budget.ObjectOrNew("status");
        string name = budget.Object("metadata").Text("name");
        bool seen = status.Long("observedGeneration") >= budget.Object("metadata").Long("generation");
        long allowed = status.Long("disruptionsAllowed");
        if (!seen || allowed <= 0)
        {
            string message = seen
                ? $"The disruption budget {name} needs {status.LongOrNull("desiredHealthy")} healthy pods and has "
                    + $"{status.LongOrNull("currentHealthy")} currently"
                : $"The disruption budget {name} is still being processed by the server.";
            throw new StatusException(
                Status.TooManyRequests("Cannot evict pod as it would violate the pod's disruption budget.", seen ? 0 : RetrySeconds) with
            {
                Causes = [new StatusCause("DisruptionBudget", message, "")],
            });
        }

        status["disruptionsAllowed"] = allowed - 1;
        status.ObjectOrNew("disruptedPods")[pod] = KubeTime.Format(time.GetUtcNow());
    }

    private async Task DeleteAsync(ObjectKey key, Preconditions preconditions, long? grace, CancellationToken cancellation)
    {
        bool atOnce = false;
        await store.UpdateAsync(pods, key, preconditions, pod =>
        {
            JsonObject metadata = pod.ObjectOrNew("metadata");
            bool never = pod.Object("spec").Text("nodeName").Length == 0 || pod.Object("status").Text("phase") is "Succeeded" or "Failed";
            long seconds = never ? 0 : grace ?? pod.Object("spec")?["terminationGracePeriodSeconds"].AsGrace() ?? GraceDefault;
            atOnce = seconds == 0 && metadata.Array("finalizers") is not { Count: > 0 };
            if (atOnce || metadata["deletionTimestamp"] is not null)
            {
                return null;
            }

            DisruptionTarget.Mark(pod, "EvictionByEvictionAPI", "Eviction API: evicting", time.GetUtcNow());
            metadata["deletionTimestamp"] = KubeTime.Format(time.GetUtcNow().PlusSeconds(seconds));
            metadata["deletionGracePeriodSeconds"] = seconds;
            if (metadata["generation"].AsLong() is > 0 and var generation)
            {
                metadata["generation"] = generation + 1;
            }

            return pod;
        }, cancellation);
        if (atOnce)
        {
            await store.DeleteAsync(pods, key, preconditions, cancellation);
        }
    }
}

/// <summary>Reads a grace period, which clients send as a number.</summary>
internal static class GraceReading
{
    public static long? AsGrace(this JsonNode? node) =>
        node is JsonValue value && long.TryParse(value.ToString(), NumberStyles.None, CultureInfo.InvariantCulture, out long seconds)
            ? seconds : null;
}
