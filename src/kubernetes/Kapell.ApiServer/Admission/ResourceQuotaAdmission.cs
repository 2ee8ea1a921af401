using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Core.Pods;
using Kapell.Core.Quotas;
using Kapell.Kinds;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses requests that would exceed a ResourceQuota, and charges admitted ones to the quota's status, so that concurrent requests cannot
/// overcommit it. Runs last, so that requests refused by other plugins use no quota.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/resourcequota</remarks>
internal sealed class ResourceQuotaAdmission(Func<string, IEnumerable<KubeObject>> quotasOf, ResourceDefinition quotas, IObjectStore store,
    IObjectLookup objects, TimeProvider time) : IAdmission
{
    private static readonly string[] MustBeSaid = ["cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"];

    public bool Handles(AdmissionRequest request) =>
        request.Namespace.Length > 0 && request.Subresource is "" or "resize"
            && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && request.New is not null;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        KubeObject[] all = [.. quotasOf(request.Namespace)];
        if (all.Length == 0 || !MayUseMore(request))
        {
            return;
        }

        KubeObject wanted = new(request.New!.Bytes);
        KubeObject? old = request.Old is { } stored ? new KubeObject(stored.Bytes) : null;
        Dictionary<string, Quantity> usage = QuotaUsage.Of(request.Resource, wanted, time.GetUtcNow()).ToDictionary(StringComparer.Ordinal);
        if (request.Operation == AdmissionOperation.Create && AdmissionErrors.Is(request, "resource.k8s.io", "resourceclaims"))
        {
            await AddExtendedDevicesAsync(usage, wanted, cancellation);
        }

        foreach (KubeObject quota in all.Where(quota => QuotaUsage.InScope(quota, request.Resource, wanted)))
        {
            RequireAmounts(request, quota, wanted);

            // An object that enters a quota's scope is charged in full. Only the controller releases what an object uses no more.
            IReadOnlyDictionary<string, Quantity>? before = old is not null && QuotaUsage.InScope(quota, request.Resource, old)
                ? QuotaUsage.Of(request.Resource, old, time.GetUtcNow()) : null;

            // The cached quota may be stale; TakeAsync checks against the current status in the store.
            string[] hard = [.. PodAmounts.Read(quota.Status.Get("hard")).Keys];
            Dictionary<string, Quantity> more = PodAmounts.Read(quota.Spec.Get("hard")).Keys.Union(hard).Where(usage.ContainsKey)
                .Select(line => KeyValuePair.Create(line, before?.ContainsKey(line) == true ? usage[line].Sub(before[line]) : usage[line]))
                .Where(static line => line.Value.Sign > 0).ToDictionary();
            if (more.Count > 0 || hard.Any(line => Limits(line, request.Resource) && !quota.Status.Get("used").Has(line)))
            {
                await TakeAsync(request, quota, more, cancellation);
            }
        }
    }

    private static bool MayUseMore(AdmissionRequest request)
    {
        static bool IsTerminating(IndexedObject? pod) => pod?.As<PodView>().Spec.ActiveDeadlineSeconds.Exists == true;
        return request.Operation == AdmissionOperation.Create || (request.Resource.Group, request.Resource.Resource) switch
        {
            ("", "pods") => request.Subresource == "resize" || IsTerminating(request.New) != IsTerminating(request.Old),
            ("", "services" or "persistentvolumeclaims") => true,
            _ => false,
        };
    }

    /// <summary>True if a key of a quota limits the resource. Of an extended resource, only the requests can be limited.</summary>
    private static bool Limits(string line, GroupResource resource) => QuotaUsage.ResourceOf(line) == resource
        && (resource.Resource != "pods" || line == "count/pods" || !line.Contains('/', StringComparison.Ordinal)
            || line.StartsWith("requests.", StringComparison.Ordinal));

    /// <summary>Adds a claim's devices under the names of their extended resources, so that claims cannot bypass those quotas.</summary>
    private async ValueTask AddExtendedDevicesAsync(Dictionary<string, Quantity> more, KubeObject claim, CancellationToken cancellation)
    {
        Dictionary<string, KubeObject?> classes = new(StringComparer.Ordinal);
        foreach (string name in claim.Spec.Get("devices").Items("requests")
            .SelectMany(static r => r.Items("firstAvailable").Append(r.Get("exactly"))).Select(static r => r.Text("deviceClassName"))
            .Where(static name => name.Length > 0).Distinct())
        {
            classes[name] = await objects.FindAsync("resource.k8s.io", "deviceclasses", new ObjectKey("", name), cancellation);
        }

        string owner = claim.Metadata.Items("ownerReferences").Where(static o => o.Bool("controller") && o.Text("kind") == "Pod")
            .Select(static o => o.Text("name")).FirstOrDefault("");
        KubeObject? pod = owner.Length == 0 ? null
            : await objects.FindAsync("", "pods", new ObjectKey(claim.Namespace, owner), cancellation);
        foreach ((string line, Quantity devices) in ExtendedDeviceQuota.Of(claim, name => classes.GetValueOrDefault(name), _ => pod))
        {
            more[line] = devices;
        }
    }

    // A quota on CPU or memory requires every container to specify that request or limit, unless the pod has pod-level resources.
    private static void RequireAmounts(AdmissionRequest request, KubeObject quota, KubeObject pod)
    {
        if (request.Resource != new GroupResource("", "pods")
            || pod.Spec.Get("resources").TextMap("requests").Count + pod.Spec.Get("resources").TextMap("limits").Count > 0)
        {
            return;
        }

        List<string> missing = [];
        foreach (string line in PodAmounts.Read(quota.Status.Get("hard")).Keys.Where(MustBeSaid.Contains).Order(StringComparer.Ordinal))
        {
            (string list, string name) = line.Contains('.', StringComparison.Ordinal) ? (line.Split('.')[0], line.Split('.')[1])
                : ("requests", line);
            string[] silent = [.. pod.Spec.Items("initContainers").Concat(pod.Spec.Items("containers"))
                .Where(c => !c.Get("resources", list).Has(name)).Select(c => c.Text("name"))];
            if (silent.Length > 0)
            {
                missing.Add($"{line} for: {string.Join(',', silent)}");
            }
        }

        if (missing.Count > 0)
        {
            throw Refuse(request, $"failed quota: {quota.Name}: must specify {string.Join("; ", missing)}");
        }
    }

    private async Task TakeAsync(AdmissionRequest request, KubeObject quota, Dictionary<string, Quantity> more,
        CancellationToken cancellation)
    {
        JsonObject? Change(JsonObject current, int sign)
        {
            JsonObject? hard = current.Object("status").Object("hard");
            JsonObject used = current.ObjectOrNew("status").ObjectOrNew("used");
            string[] unknown = [.. (hard ?? []).Select(static l => l.Key)
                .Where(l => (more.ContainsKey(l) || Limits(l, request.Resource)) && !used.Has(l))];
            if (unknown.Length > 0 && sign > 0)
            {
                throw Refuse(request, $"status unknown for quota: {quota.Name}, resources: {string.Join(',', unknown)}");
            }

            string[] exceeded = [.. more.Where(
                m => sign > 0 && hard.Has(m.Key) && Amount(used, m.Key).Add(m.Value) > Amount(hard, m.Key))
                .Select(m => m.Key)
                .Order(StringComparer.Ordinal)];
            if (exceeded.Length > 0)
            {
                string Show(Func<string, string> amount) => string.Join(',', exceeded.Select(l => $"{l}={amount(l)}"));
                throw Refuse(request, $"exceeded quota: {quota.Name}, requested: {Show(l => more[l].ToCanonicalString())}, used: "
                    + $"{Show(l => used.Text(l))}, limited: {Show(l => hard.Text(l))}");
            }

            foreach ((string line, Quantity amount) in more.Where(m => hard.Has(m.Key)))
            {
                Quantity now = Amount(used, line);
                used[line] = (sign > 0 ? now.Add(amount) : now.Sub(amount)).ToCanonicalString();
            }

            return request.DryRun ? null : current;
        }

        try
        {
            await store.UpdateAsync(quotas, quota.Key, new Preconditions(quota.Uid), current => Change(current, 1), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound || (e.IsConflict && e.Message.Contains("UID", StringComparison.Ordinal)))
        {
            // The quota was deleted meanwhile, so its limit no longer applies.
            return;
        }

        if (!request.DryRun)
        {
            request.OnFailure.Add(async undo =>
            {
                try
                {
                    await store.UpdateAsync(quotas, quota.Key, new Preconditions(quota.Uid), current => Change(current, -1), undo);
                }
                catch (StatusException)
                {
                    // The rollback is best effort: the quota controller recalculates the usage anyway.
                }
            });
        }
    }

    private static Quantity Amount(JsonObject? list, string name) => Quantities.TryGet(list, name, out Quantity amount) ? amount : default;

    private static StatusException Refuse(AdmissionRequest request, string why) =>
        new(Status.Forbidden(request.Resource, request.Name, why));
}
