using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the admission webhooks that are down, by dry runs of the writes without which a cluster cannot heal: of pods, Leases,
/// EndpointSlices and Nodes. A webhook that answers with a denial is not down.
/// </summary>
internal static class DeadWebhooks
{
    /// <summary>The words before the webhook's name in upstream's message. The API has no reason for this error.</summary>
    public const string Failure = "failed calling webhook";

    private static readonly RequestOptions DryRun = new() { DryRun = true };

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

        if (hooks.Count == 0)
        {
            return [];
        }

        IReadOnlyList<KubeObject> namespaces = (await client.ListAsync(Resources.Namespaces, "", stopping)).Items;
        Task<string?[]> creations = Task.WhenAll(Samples(hooks, namespaces).Select(sample =>
            ErrorOfAsync(client.CreateAsync(sample.Resource, new ObjectKey(sample.Namespace, ""), sample.Json, DryRun, stopping))));
        long began = time.GetTimestamp();
        string? ofRenewal = await ErrorOfAsync(client.PatchAsync(Resources.Leases, new ObjectKey("kube-system", "kube-controller-manager"),
            PatchKind.Merge, new JsonObject(), DryRun, stopping));
        TimeSpan renewal = time.GetElapsedTime(began);
        string?[] errors = [ofRenewal, .. await creations];

        List<ProblemException> dead = [];
        foreach (Hook hook in hooks)
        {
            string failure = $"{Failure} \"{hook.Name}\"";
            if (Array.Find(errors, e => e?.Contains(failure, StringComparison.Ordinal) == true) is { } error)
            {
                dead.Add(hook.Problem($"the cluster's own writes fail: {error}"));
            }
            else if (ofRenewal is null && renewal >= RenewalMax && hook.MatchesLeases)
            {
                dead.Add(hook.Problem($"the controllers lose their Lease, whose renewal takes {renewal.TotalSeconds:0} s. The webhook "
                    + $"{hook.Name} is called for it"));
            }
        }

        return dead;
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

        // Each webhook gets a pod that its selectors match, as those of a sidecar injector match only some.
        foreach (Hook hook in hooks.DistinctBy(static h => $"{h.Json.Get("namespaceSelector")} {h.Json.Get("objectSelector")}"))
        {
            LabelSelector selector = LabelSelector.FromJson(hook.Json.Get("namespaceSelector"));
            if (namespaces.FirstOrDefault(n => !n.IsDeleting && selector.Matches(n.Labels)) is { } space)
            {
                JsonObject pod = Named();
                pod["metadata"]!["labels"] = new JsonObject(hook.Json.Get("objectSelector").TextMap("matchLabels")
                    .Select(static label => KeyValuePair.Create(label.Key, (JsonNode?)label.Value)));
                pod["spec"] = new JsonObject { ["containers"] = new JsonArray(new JsonObject { ["name"] = "c", ["image"] = "busybox" }) };
                yield return (Resources.Pods, space.Name, pod);
            }
        }
    }

    /// <returns>Null unless the request ends with an internal error.</returns>
    private static async Task<string?> ErrorOfAsync(Task request)
    {
        try
        {
            await request;
            return null;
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

        public bool MatchesLeases => Json.Items("rules").Any(static rule =>
            rule.Items("apiGroups").Any(static group => $"{group}" is "*" or "coordination.k8s.io")
            && rule.Items("resources").Any(static resource => $"{resource}" is "*" or "*/*" or "leases"));

        public ProblemException Problem(string why) => new(VisibleText.Line(why),
            $"kubectl delete {Kind} {ShellText.Quote(Configuration)}; only if its server cannot be brought back, "
                + "because all writes then pass unchecked");
    }
}
