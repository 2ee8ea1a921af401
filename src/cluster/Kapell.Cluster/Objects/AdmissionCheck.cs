using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the admission webhooks that are down, by dry runs of the writes without which a cluster cannot heal: of pods, their
/// bindings, statuses, tokens and claims, ReplicaSets, Jobs, Leases, EndpointSlices and Nodes. A denial, also a policy's, counts only if it
/// has stopped the controllers or the scheduler. A dry run cannot meet every match condition, so <see cref="RefusedWorkloads"/> count too.
/// </summary>
internal static class AdmissionCheck
{
    /// <summary>The words before the webhook's name in upstream's message. The API has no reason for this error.</summary>
    public const string Failure = "failed calling webhook";

    private const string TimedOut = "the cluster's own writes time out";

    /// <summary>Pod Security refuses a pod before a validating webhook is called, but not this one.</summary>
    private const string RestrictedPod = """
        {"containers": [{"name": "c", "image": "busybox", "securityContext": {"runAsNonRoot": true, "allowPrivilegeEscalation": false,
          "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}}]}
        """;

    private static readonly RequestOptions DryRun = new() { DryRun = true };

    /// <summary>The writes to existing objects that a controller needs to replace a pod, or to send traffic to its successor.</summary>
    private static readonly (string Operation, GroupVersionResource Resource)[] Changes =
    [
        ("DELETE", Resources.Pods), ("UPDATE", Resources.Pods), ("UPDATE", Resources.ReplicaSets), ("UPDATE", Resources.EndpointSlices),
        ("UPDATE", Resources.PersistentVolumeClaims), ("UPDATE", Resources.PersistentVolumes),
    ];

    /// <summary>Above the 30 s for which the API server may wait for a webhook, so that its error names the webhook.</summary>
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(35);

    /// <summary>The controller manager and the scheduler give up a renewal of their Leases after this time.</summary>
    private static readonly TimeSpan RenewalMax = TimeSpan.FromSeconds(5);

    public static async Task<List<ProblemException>> FindAsync(RestConfig admin, TimeProvider time, CancellationToken stopping)
    {
        using KubeClient client = new(admin with { Timeout = AnswerMax }, time);
        List<Hook> hooks = [];
        foreach (GroupVersionResource resource in UserAdmission.Webhooks)
        {
            hooks.AddRange(
                from configuration in await UserAdmission.ListAsync(client, resource, stopping)
                from hook in configuration.Root.Items("webhooks")
                select new Hook(resource.Resource.TrimEnd('s'), configuration.Name, hook));
        }

        List<ProblemException> dead = await FindDeniedLeaseAsync(client, hooks, time, stopping) is { } denied ? [denied] : [];
        if (hooks.Count == 0)
        {
            return dead;
        }

        IReadOnlyList<KubeObject> namespaces = (await client.ListAsync(Resources.Namespaces, "", stopping)).Items;
        Task<string?[]> creations = Task.WhenAll(Samples(hooks, namespaces).Select(sample =>
            ErrorOfAsync(client.CreateAsync(sample.Resource, new ObjectKey(sample.Namespace, ""), sample.Json, DryRun, stopping))));
        Task<string?[]> bindings = Task.WhenAll(hooks.Select(hook => NamespaceOf(hook, namespaces)).OfType<string>().Distinct()
            .Select(space => ErrorOfAsync(BindAsync(client, space, stopping))));
        Task<string?[]> statuses = Task.WhenAll(((GroupVersionResource[])[Resources.Pods, Resources.Nodes])
            .Select(resource => ErrorOfAsync(ReportStatusAsync(client, resource, stopping))));
        Task<string?[]> changes = Task.WhenAll(
            from hook in hooks
            from change in Changes
            where hook.Matches(change.Operation, change.Resource)
            select ErrorOfAsync(ChangeAsync(client, hook, change.Operation, change.Resource, namespaces, stopping)));
        Task<string?> token = ErrorOfAsync(RequestTokenAsync(client, stopping));
        long began = time.GetTimestamp();
        string? ofRenewal = await ErrorOfAsync(client.PatchAsync(Resources.Leases, new ObjectKey("kube-system", "kube-controller-manager"),
            PatchKind.Merge, new JsonObject(), DryRun, stopping));
        TimeSpan renewal = time.GetElapsedTime(began);
        string?[] errors = [ofRenewal, .. await bindings, .. await statuses, await token, .. await creations, .. await changes,
            .. await RefusedWorkloads.ListErrorsAsync(client, Failure, stopping)];
        foreach (Hook hook in hooks)
        {
            if (errors.OfType<string>().FirstOrDefault(e => hook.IsBlamedBy(e, hooks)) is { } error)
            {
                dead.Add(hook.Problem($"the cluster's own writes fail: {error}"));
            }
            else if (ofRenewal is null && renewal >= RenewalMax && hook.MatchesLeases)
            {
                dead.Add(hook.Problem($"the controllers lose their Lease, whose renewal takes {renewal.TotalSeconds:0} s. The webhook "
                    + $"{hook.Name} is called for it"));
            }
        }

        // The error of a request that several silent webhooks have delayed names none of them.
        if (dead.Count == 0 && errors.Contains(TimedOut) && hooks.MaxBy(static hook => hook.Json.Long("timeoutSeconds")) is { } slowest)
        {
            dead.Add(slowest.Problem($"{TimedOut}. Of the webhooks, {slowest.Name} may wait longest; kapell logs apiserver names "
                + "those that do not answer"));
        }

        return dead;
    }

    private static async Task<ProblemException?> FindDeniedLeaseAsync(
        KubeClient client, List<Hook> hooks, TimeProvider time, CancellationToken stopping)
    {
        foreach (string holder in (string[])["kube-controller-manager", "kube-scheduler"])
        {
            // A rule may refuse the administrator and allow the holder, so only an old Lease counts.
            if (await new IdleLeaders(client, time).FindOldLeaseAsync(holder, stopping) is not { } lease)
            {
                continue;
            }

            try
            {
                await client.PatchAsync(Resources.Leases, lease.Key, PatchKind.Merge, new JsonObject(), DryRun, stopping);
            }
            catch (StatusException e) when (UserAdmission.IsDenial(e.Message))
            {
                Hook? hook = hooks.Find(h => h.MatchesLeases && e.Message.Contains($"webhook \"{h.Name}\"", StringComparison.Ordinal));
                string kind = hook?.Kind ?? (e.Message.Contains("ValidatingAdmissionPolicy '", StringComparison.Ordinal)
                    ? "validatingadmissionpolicybinding" : "mutatingadmissionpolicybinding");
                string name = hook?.Configuration ?? e.Message.Split("with binding '", 2)[^1].Split('\'')[0];
                return new ProblemException(VisibleText.Line($"{holder} does not work, because it cannot renew its Lease: {e.Message}"),
                    VisibleText.Line($"kubectl delete {kind} {ShellText.Quote(name)}; or exempt the cluster's own writes from it"));
            }
            catch (StatusException)
            {
                break; // The caller names a webhook that is down, and other checks a failing store.
            }
        }

        return null;
    }

    private static IEnumerable<(GroupVersionResource Resource, string Namespace, JsonObject Json)> Samples(
        List<Hook> hooks, IReadOnlyList<KubeObject> namespaces)
    {
        static JsonObject Named() => new() { ["metadata"] = new JsonObject { ["generateName"] = "kapell-status-" } };
        JsonObject slice = Named();
        slice["addressType"] = "IPv4";
        yield return (Resources.EndpointSlices, "default", slice);
        yield return (Resources.Leases, "kube-node-lease", Named());
        yield return (Resources.Nodes, "", Named());

        JsonObject claim = Named();
        claim["spec"] = JsonNode.Parse("""{"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}""");
        yield return (Resources.PersistentVolumeClaims, "default", claim);

        JsonObject volume = Named();
        volume["spec"] = JsonNode.Parse("""{"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1"}, "hostPath": {"path": "/a"}}""");
        yield return (Resources.PersistentVolumes, "", volume);

        // Each webhook gets a pod that its selectors match, as those of a sidecar injector match only some.
        foreach (Hook hook in hooks.DistinctBy(static h => $"{h.Json.Get("namespaceSelector")} {h.Json.Get("objectSelector")}"))
        {
            if (NamespaceOf(hook, namespaces) is { } space)
            {
                JsonObject pod = Named();
                pod["metadata"]!["labels"] = LabelsFor(hook.Json.Get("objectSelector"));
                pod["spec"] = JsonNode.Parse(RestrictedPod);
                yield return (Resources.Pods, space, pod);

                JsonObject set = Named();
                set["metadata"]!["labels"] = LabelsFor(hook.Json.Get("objectSelector"));
                set["spec"] = JsonNode.Parse($$"""
                    {"selector": {"matchLabels": {"a": "b"} },
                     "template": {"metadata": {"labels": {"a": "b"} }, "spec": {{RestrictedPod}} } }
                    """);
                yield return (Resources.ReplicaSets, space, set);

                JsonObject job = Named(), spec = JsonNode.Parse(RestrictedPod)!.AsObject();
                job["metadata"]!["labels"] = LabelsFor(hook.Json.Get("objectSelector"));
                spec["restartPolicy"] = "Never";
                job["spec"] = new JsonObject { ["template"] = new JsonObject { ["spec"] = spec } };
                yield return (Resources.Jobs, space, job);
            }
        }
    }

    /// <returns>A namespace for which the webhook is called; null if there is none.</returns>
    private static string? NamespaceOf(Hook hook, IReadOnlyList<KubeObject> namespaces)
    {
        LabelSelector selector = LabelSelector.FromJson(hook.Json.Get("namespaceSelector"));
        return namespaces.FirstOrDefault(space => !space.IsDeleting && selector.Matches(space.Labels))?.Name;
    }

    /// <summary>Admission comes before the search for the pod, so that need not exist.</summary>
    private static Task<KubeObject> BindAsync(KubeClient client, string space, CancellationToken stopping)
    {
        JsonObject binding = new() { ["apiVersion"] = "v1", ["kind"] = "Binding", ["target"] = new JsonObject { ["name"] = "none" } };
        RequestOptions options = RequestOptions.For("binding") with { DryRun = true };
        return client.CreateAsync(Resources.Pods, new ObjectKey(space, "kapell-status"), binding, options, stopping);
    }

    private static Task<KubeObject> RequestTokenAsync(KubeClient client, CancellationToken stopping)
    {
        JsonObject request = new() { ["apiVersion"] = "authentication.k8s.io/v1", ["kind"] = "TokenRequest", ["spec"] = new JsonObject() };
        RequestOptions options = RequestOptions.For("token") with { DryRun = true };
        return client.CreateAsync(Resources.ServiceAccounts, new ObjectKey("default", "default"), request, options, stopping);
    }

    /// <summary>A status needs an object that exists, so this takes the first one.</summary>
    private static async Task ReportStatusAsync(KubeClient client, GroupVersionResource resource, CancellationToken stopping)
    {
        foreach (KubeObject first in (await client.ListPageAsync(resource, "", ListOptions.None with { Limit = 1 }, stopping)).Items)
        {
            RequestOptions options = RequestOptions.For("status") with { DryRun = true };
            await client.PatchAsync(resource, first.Key, PatchKind.Merge, new JsonObject(), options, stopping);
        }
    }

    /// <summary>Takes the first object that the webhook's selectors match.</summary>
    private static async Task ChangeAsync(KubeClient client, Hook hook, string operation, GroupVersionResource resource,
        IReadOnlyList<KubeObject> namespaces, CancellationToken stopping)
    {
        LabelSelector ofSpace = LabelSelector.FromJson(hook.Json.Get("namespaceSelector"));
        HashSet<string> spaces = [.. namespaces.Where(space => ofSpace.Matches(space.Labels)).Select(static space => space.Name)];
        string labels = $"{LabelSelector.FromJson(hook.Json.Get("objectSelector"))}", within = "";
        if (resource == Resources.PersistentVolumes)
        {
            spaces = [""];
        }
        else if (spaces.Count == 1)
        {
            within = spaces.Single();
        }

        ListOptions some = ListOptions.None with { Limit = 200, LabelSelector = labels };
        KubeList page = await client.ListPageAsync(resource, within, some, stopping);
        if (page.Items.FirstOrDefault(one => spaces.Contains(one.Namespace)) is { } first)
        {
            await (operation == "DELETE" ? client.DeleteAsync(resource, first.Key, new DeleteOptions { DryRun = true }, stopping)
                : (Task)client.PatchAsync(resource, first.Key, PatchKind.Merge, new JsonObject(), DryRun, stopping));
        }
    }

    private static JsonObject LabelsFor(JsonElement selector)
    {
        JsonObject labels = new(selector.TextMap("matchLabels").Select(static l => KeyValuePair.Create(l.Key, (JsonNode?)l.Value)));
        foreach (JsonElement match in selector.Items("matchExpressions").Where(static m => m.Text("operator") is "In" or "Exists"))
        {
            labels[match.Text("key")] ??= match.Items("values").Select(static value => value.ToString()).FirstOrDefault("");
        }

        return labels;
    }

    /// <returns>Null unless the request ends with an internal error, or times out.</returns>
    private static async Task<string?> ErrorOfAsync(Task request)
    {
        try
        {
            await request;
            return null;
        }
        catch (Exception e) when (e is TimeoutException or StatusException { Code: 504 })
        {
            return TimedOut;
        }
        catch (StatusException e)
        {
            return e.Code == 500 ? e.Message : null;
        }
    }

    /// <param name="Kind">The kind of its configuration, as kubectl names it.</param>
    private sealed record Hook(string Kind, string Configuration, JsonElement Json)
    {
        public string Name => Json.Text("name");

        public bool MatchesLeases => Matches("UPDATE", Resources.Leases);

        /// <summary>The part of an error that tells this webhook from others of its name, as two versions of a mesh have them.</summary>
        private string Address => Json.Get("clientConfig", "service") is var service && service.Has("name")
            ? $"{service.Text("name")}.{service.Text("namespace")}.svc" : Json.Get("clientConfig").Text("url");

        public bool Matches(string operation, GroupVersionResource resource) => Json.Items("rules").Any(rule =>
            rule.Items("operations").Any(one => $"{one}" == "*" || $"{one}" == operation)
            && rule.Items("apiGroups").Any(group => $"{group}" == "*" || $"{group}" == resource.Group)
            && rule.Items("resources").Any(name => $"{name}" is "*" or "*/*" || $"{name}" == resource.Resource));

        public bool IsBlamedBy(string error, List<Hook> all)
        {
            bool HasAddressOf(Hook hook) => error.Contains(hook.Address, StringComparison.Ordinal);
            return error.Contains($"{Failure} \"{Name}\"", StringComparison.Ordinal)
                && (HasAddressOf(this) || !all.Exists(other => other.Name == Name && HasAddressOf(other)));
        }

        public ProblemException Problem(string why) => new(VisibleText.Line(why),
            $"kubectl delete {Kind} {ShellText.Quote(Configuration)}; only if its server cannot be brought back, "
                + "because all writes then pass unchecked");
    }
}
