using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>
/// Keeps namespaces without pods, by a ResourceQuota of zero. Unlike scaling down, this changes no workload: operators, autoscalers and
/// GitOps have nothing to revert, and no StatefulSet deletes its claims.
/// </summary>
/// <param name="id">See <see cref="MigrationRecord.Id"/>.</param>
internal sealed class PodFence(KubeClient client, string id, Polling polling, Action<string> say)
{
    public const string Label = "kapell.io/migration";
    public const string Name = "kapell-migrate";
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");

    private static readonly GroupVersionResource[] PodOwners =
        [Resources.ReplicaSets, Resources.StatefulSets, Resources.DaemonSets, Resources.Jobs];

    public static bool IsLive(KubeObject pod) => pod.Status.Text("phase") is not ("Succeeded" or "Failed");

    public static bool HasController(KubeObject pod) =>
        pod.Metadata.Items("ownerReferences").Any(static owner => owner.Bool("controller") && owner.Text("kind") != "Node");

    public static IEnumerable<ObjectKey> ClaimsOf(KubeObject pod) => pod.Spec.Items("volumes").Where(v => v.Has("persistentVolumeClaim"))
        .Select(volume => new ObjectKey(pod.Namespace, volume.Get("persistentVolumeClaim").Text("claimName")));

    public static JsonObject Marked(string kind, string name, string migration) => new()
    {
        ["apiVersion"] = "v1",
        ["kind"] = kind,
        ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { [Label] = migration } },
    };

    /// <summary>True also refuses Jobs. Otherwise CronJobs would pile up their runs, which all start when the fence is lifted.</summary>
    public bool RefusesJobs { get; init; }

    /// <summary>The namespaces that this migration has fenced.</summary>
    public async Task<HashSet<string>> FencedAsync(CancellationToken stopping) =>
        [.. (await client.ListAsync(Quotas, "", new ListOptions { LabelSelector = $"{Label}={id}" }, stopping)).Items
            .Where(static quota => quota.Name == Name).Select(static quota => quota.Namespace)];

    /// <summary>Returns once the API server refuses new pods in these namespaces.</summary>
    public async Task RaiseAsync(IReadOnlySet<string> namespaces, CancellationToken stopping)
    {
        foreach (string space in namespaces.Except(await FencedAsync(stopping)))
        {
            JsonObject quota = Marked("ResourceQuota", Name, id);
            JsonObject limits = quota.ObjectOrNew("spec").ObjectOrNew("hard");
            limits["pods"] = "0";
            if (RefusesJobs)
            {
                limits["count/jobs.batch"] = "0";
            }

            try
            {
                await client.CreateAsync(Quotas, space, quota, stopping);
            }
            catch (StatusException e) when (e.IsAlreadyExists)
            {
                throw new UpException($"another migration has stopped the namespace {space}, and its pods may run elsewhere",
                    "undo that migration on its server");
            }
        }

        foreach (string space in namespaces)
        {
            await polling.UntilAsync($"the namespace {space} still admits pods", "enable the ResourceQuota admission plugin and controller",
                () => WhyOpenAsync(space, stopping), stopping);
        }
    }

    /// <summary>Lets the selected pods that run once finish, then deletes the others gracefully, and waits for their end.</summary>
    public async Task DrainAsync(Func<KubeObject, bool> isSelected, CancellationToken stopping)
    {
        List<KubeObject> webhooks = await WebhookServicesAsync(stopping);
        bool ServesWebhook(KubeObject pod) => webhooks.Exists(service => service.Namespace == pod.Namespace
            && service.Spec.TextMap("selector").All(pod.Labels.Contains));

        // Jobs may need any other pod. Pods with claims need their storage drivers to unmount, and deletions may need the webhooks.
        int Wave(KubeObject pod) => pod switch
        {
            _ when RunsOnce(pod) => 0,
            _ when ClaimsOf(pod).Any() => 1,
            _ => ServesWebhook(pod) ? 3 : 2,
        };

        HashSet<string> named = [];
        await polling.UntilAsync("pods still run", "let them end or delete them, and run the same command again", async () =>
        {
            KubeObject[] live = await ListStoppableAsync(isSelected, stopping);
            KubeObject[] wave = [.. live.GroupBy(Wave).MinBy(static pods => pods.Key)?.AsEnumerable() ?? []];
            foreach (KubeObject pod in wave)
            {
                bool mayDelete = !RunsOnce(pod) && HasController(pod);
                if (named.Add(pod.Uid))
                {
                    say($"{(mayDelete ? "stopping" : "waiting for the end of")} the pod {pod.Key}");
                }

                if (mayDelete && !pod.IsDeleting)
                {
                    await client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { PreconditionUid = pod.Uid }, stopping);
                }
            }

            return wave.Length == 0 ? null : string.Join(", ", wave.Take(10).Select(static pod => pod.Key));
        }, stopping);
    }

    /// <summary>Lists the selected live pods. A drain asks before each deletion, because a claim may be deleted meanwhile.</summary>
    /// <exception cref="UpException">The end of one of them would delete the files of a claim.</exception>
    public async Task<KubeObject[]> ListStoppableAsync(Func<KubeObject, bool> isSelected, CancellationToken stopping)
    {
        KubeObject[] live = [.. (await client.ListAsync(Resources.Pods, "", stopping)).Items.Where(IsLive).Where(isSelected)];
        foreach (KubeObject claim in DoomedClaims.Of(live, (await client.ListAsync(Resources.PersistentVolumeClaims, "", stopping)).Items))
        {
            if (!DoomedClaims.KeepsFiles(claim, (await client.ListAsync(Resources.PersistentVolumes, "", stopping)).Items))
            {
                throw new UpException(DoomedClaims.Describe(claim), $"{DoomedClaims.Advice(claim)}, and run the same command again");
            }
        }

        return live;
    }

    /// <summary>Admits pods again. A refusal holds up no other namespace, since one may run the webhook that refuses.</summary>
    public async Task LiftAsync(CancellationToken stopping)
    {
        HashSet<string> left = await FencedAsync(stopping);
        await polling.UntilAsync("pods are not admitted everywhere", "run the same command again", async () =>
        {
            string? refusal = null;
            foreach (string space in left.ToArray())
            {
                try
                {
                    await LiftAsync(space, stopping);
                    left.Remove(space);
                }
                catch (StatusException e)
                {
                    refusal = $"{space}: {e.Message}";
                }
            }

            return refusal;
        }, stopping);
    }

    private static bool RunsOnce(KubeObject pod) => pod.Spec.Text("restartPolicy") != "Always";

    private async Task LiftAsync(string space, CancellationToken stopping)
    {
        KubeObject? quota = await client.FindAsync(Quotas, new ObjectKey(space, Name), stopping);
        if (quota is not null && quota.Labels.GetValueOrDefault(Label) == id)
        {
            await client.DeleteAsync(Quotas, quota.Key, new DeleteOptions { PreconditionUid = quota.Uid }, stopping);
        }

        // A change ends the back-off of a controller whose pods were refused, which lasts up to 17 minutes.
        foreach (GroupVersionResource resource in PodOwners)
        {
            KubeList owners = await client.ListAsync(resource, space, stopping);
            foreach (KubeObject owner in owners.Items.Where(o => o.Spec.Long("replicas", 1) > 0))
            {
                await client.AnnotateAsync(resource, owner.Key, Label, id, stopping);
                await client.AnnotateAsync(resource, owner.Key, Label, null, stopping);
            }
        }
    }

    private async Task<string?> WhyOpenAsync(string space, CancellationToken stopping)
    {
        if (!(await client.GetAsync(Quotas, new ObjectKey(space, Name), stopping)).Status.Has("hard"))
        {
            return "its quota has no status";
        }

        JsonObject pod = Marked("Pod", Name, id);
        pod.ObjectOrNew("spec")["containers"] = new JsonArray(new JsonObject { ["name"] = "probe", ["image"] = "probe" });
        try
        {
            await client.CreateAsync(Resources.Pods, new ObjectKey(space, ""), pod, new RequestOptions { DryRun = true }, stopping);
            return "its quota is not enforced";
        }
        catch (StatusException e) when (e.Code is 400 or 403 or 422 or 500)
        {
            return null; // A policy or webhook may refuse before the quota does. Draining ends only when no pod comes back.
        }
    }

    private async Task<List<KubeObject>> WebhookServicesAsync(CancellationToken stopping)
    {
        HashSet<ObjectKey> called = [];
        foreach (string plural in (string[])["validatingwebhookconfigurations", "mutatingwebhookconfigurations"])
        {
            KubeList list = await client.ListAsync(new GroupVersionResource("admissionregistration.k8s.io", "v1", plural), "", stopping);
            called.UnionWith(list.Items.SelectMany(static c => c.Root.Items("webhooks"))
                .Select(static w => w.Get("clientConfig", "service"))
                .Select(static service => new ObjectKey(service.Text("namespace"), service.Text("name"))));
        }

        return [.. (await client.ListAsync(Resources.Services, "", stopping)).Items.Where(service => called.Contains(service.Key))];
    }
}
