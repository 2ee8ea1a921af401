using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Verbs;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Machinery.Views;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves pods/eviction: a graceful deletion that a PodDisruptionBudget may refuse.</summary>
/// <remarks>Kubernetes: pkg/registry/core/pod/storage/eviction.go</remarks>
internal sealed class EvictionEndpoint(IObjectStore store, ResourceDefinition pods, ResourceDefinition? budgets, AdmissionChain admission,
    TimeProvider time) : ISubresourceEndpoint
{
    private const string Unsafe = "ignoreStoreReadErrorWithClusterBreakingPotential";
    private const int RetrySeconds = 10;
    private const int DisruptedPodsMax = 2000;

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

        eviction.ObjectOrNew("metadata")["namespace"] = ObjectMeta.NamespaceOf(eviction["metadata"].Text("namespace"), info.Namespace);
        JsonObject options = eviction.Object("deleteOptions") ?? [];
        options.Remove("kind"); // the field gives the type
        if (options.Bool(Unsafe))
        {
            throw new StatusException(Status.Invalid(new GroupKind("policy", "Eviction"), info.Name, [FieldError.Invalid(
                FieldPath.New("deleteOptions").Child(Unsafe), true, "can not be set for pod eviction, try after removing the option")]));
        }

        (DeleteOptions deletion, bool dryRun) = QueryOptions.Delete(JsonBytes.Of(options), QueryCollection.Empty);
        dryRun |= QueryOptions.DryRun(context.Request.Query["dryRun"], "CreateOptions");
        ObjectKey key = new(info.Namespace, info.Name);
        KubeObject pod = await store.GetAsync(pods, key, cancellation) ?? throw new StatusException(Status.NotFound(Resource, info.Name));
        string? version = deletion.Preconditions?.ResourceVersion is { Length: > 0 } demanded ? demanded : null;

        // Admission and the budget judge this pod, so a pod that replaces it under the same name must stay.
        Preconditions preconditions = new(deletion.Preconditions?.Uid ?? pod.Uid, version);
        deletion = deletion with { Preconditions = preconditions };
        Deletion.Validate(deletion);
        AdmissionRequest request = new()
        {
            Operation = AdmissionOperation.Create, Definition = pods, Subresource = Subresource, Namespace = info.Namespace,
            Name = info.Name, Object = eviction,
            User = user, DryRun = dryRun, AuditAnnotations = context.AuditAnnotations(),
        };
        await admission.MutateAsync(request, cancellation);
        await admission.ValidateAsync(request, cancellation);
        context.AddWarnings(request.Warnings);
        await store.UpdateAsync(pods, key, preconditions, static _ => null, cancellation); // checks them before the budget is spent
        while (true)
        {
            bool isExempt = await SpendBudgetAsync(pod, dryRun, cancellation);
            if (dryRun || await DeleteAsync(pod, isExempt, deletion, cancellation) is not { } healthier)
            {
                break;
            }

            pod = healthier;
        }

        await EndpointJson.WriteSuccessAsync(context, cancellation);
    }

    /// <summary>Decrements disruptionsAllowed of the PodDisruptionBudget that selects the pod, if there is one.</summary>
    /// <returns>True if the pod is exempt because of its state.</returns>
    private async Task<bool> SpendBudgetAsync(KubeObject pod, bool dryRun, CancellationToken cancellation)
    {
        if (budgets is null || HealthOf(pod) == Health.NotRunning)
        {
            return true;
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
            return false;
        }

        if (!ObjectConditions.IsReady(pod) && MayGoUnhealthy(matching[0]))
        {
            return true;
        }

        await store.UpdateAsync(budgets, matching[0].Key, null, budget =>
        {
            Spend(budget, pod.Name);
            return dryRun ? null : budget;
        }, cancellation);
        return false;
    }

    private static Health HealthOf(KubeObject pod)
    {
        if (pod.Status.Text("phase") is "Succeeded" or "Failed" or "Pending" || pod.IsDeleting)
        {
            return Health.NotRunning;
        }

        return pod.IsReady() ? Health.Ready : Health.Unready;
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
        JsonObject? condition = status.Array("conditions")?.OfType<JsonObject>().FirstOrDefault(c => c.Text("type") == "DisruptionAllowed");
        if (!seen || allowed <= 0)
        {
            string reason = seen ? Refusal(status, condition) : "is still being processed by the server.";
            throw new StatusException(
                Status.TooManyRequests("Cannot evict pod as it would violate the pod's disruption budget.", seen ? 0 : RetrySeconds) with
            {
                Causes = [new StatusCause("DisruptionBudget", $"The disruption budget {name} {reason}", "")],
            });
        }

        if (status.Object("disruptedPods")?.Count > DisruptedPodsMax)
        {
            throw new StatusException(Status.Forbidden(new GroupResource("policy", "poddisruptionbudget"), name,
                "DisruptedPods map too big - too many evictions not confirmed by PDB controller"));
        }

        string now = KubeTime.Format(time.GetUtcNow());
        status["disruptionsAllowed"] = allowed - 1;
        status.ObjectOrNew("disruptedPods")[pod] = now;
        if (allowed == 1 && condition is not null)
        {
            condition["status"] = "False";
            condition["reason"] = "InsufficientPods";
            condition["lastTransitionTime"] = now;
        }
    }

    private static string Refusal(JsonObject status, JsonObject? condition)
    {
        if (condition.Text("reason") == "SyncFailed")
        {
            return "does not allow evicting pods currently because it failed sync: " + condition.Text("message");
        }

        long healthy = status.Long("currentHealthy"), desired = status.Long("desiredHealthy");
        return healthy <= desired ? $"needs {desired} healthy pods and has {healthy} currently" : "does not allow evicting pods currently";
    }

    /// <returns>Null if the pod was evicted. An exempt pod that has since started or become ready is returned to be judged again.</returns>
    private async Task<KubeObject?> DeleteAsync(KubeObject judged, bool isExempt, DeleteOptions options, CancellationToken cancellation)
    {
        KubeObject? healthier = null;
        Deletion.Plan plan = Deletion.Plan.Nothing;
        await store.UpdateAsync(pods, judged.Key, options.Preconditions, pod =>
        {
            KubeObject current = KubeObject.From(pod);
            healthier = isExempt && HealthOf(current) > HealthOf(judged) ? current : null;
            if (healthier is not null)
            {
                return null;
            }

            JsonElement condition = current.Condition("DisruptionTarget");
            if (condition.Text("status") != "True" || condition.Text("reason") != "EvictionByEvictionAPI")
            {
                DisruptionTarget.Mark(pod, "EvictionByEvictionAPI", "Eviction API: evicting", time.GetUtcNow());
            }

            IndexedObject.Edit(pod, pods.Schema, indexed => plan = Deletion.Decide(pods, indexed, options, time.GetUtcNow()));
            return plan == Deletion.Plan.Remove ? null : pod;
        }, cancellation);
        if (healthier is null && plan == Deletion.Plan.Remove)
        {
            await store.DeleteAsync(pods, judged.Key, options.Preconditions, cancellation);
        }

        return healthier;
    }

    private enum Health
    {
        NotRunning,
        Unready,
        Ready,
    }
}
