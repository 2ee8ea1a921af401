using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Examines the admission webhooks and policies that users have installed, which can block the cluster's own writes.</summary>
internal static class UserAdmission
{
    private const string Group = "admissionregistration.k8s.io";
    private static readonly GroupVersionResource[] Webhooks =
        [new(Group, "v1", "mutatingwebhookconfigurations"), new(Group, "v1", "validatingwebhookconfigurations")];

    private static readonly GroupVersionResource Bindings = new(Group, "v1", "validatingadmissionpolicybindings");
    private static readonly RequestOptions DryRun = new() { DryRun = true };

    /// <summary>Above the 30 s for which the API server may wait for a webhook, so that its error names the webhook.</summary>
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(35);

    /// <summary>True if the cluster has a webhook, or a policy that can refuse.</summary>
    public static async Task<bool> ExistsAsync(KubeClient admin, CancellationToken stopping)
    {
        foreach (GroupVersionResource resource in Webhooks.Append(Bindings))
        {
            if ((await ListAsync(admin, resource, stopping)).Count > 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <returns>Why a dry run of a change of the node's status fails; null if it passes.</returns>
    public static async Task<string?> RefusalOfStatusAsync(KubeClient admin, string node, CancellationToken stopping)
    {
        try
        {
            await admin.PatchAsync(Resources.Nodes, new ObjectKey("", node), PatchKind.Merge, new JsonObject(),
                RequestOptions.For("status") with { DryRun = true }, stopping);
            return null;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return e is StatusException { IsNotFound: true } ? null : Polling.Reason(e);
        }
    }

    /// <summary>
    /// Finds the webhooks that are down and fail closed, by dry runs of the writes without which a cluster cannot heal: of pods, Leases,
    /// EndpointSlices and Nodes. A webhook that answers with a denial is not down.
    /// </summary>
    public static async Task<List<ProblemException>> FindDeadAsync(RestConfig admin, TimeProvider time, CancellationToken stopping)
    {
        using KubeClient client = new(admin with { Timeout = AnswerMax }, time);
        List<(string Kind, string Configuration, string Name)> hooks = [];
        foreach (GroupVersionResource resource in Webhooks)
        {
            hooks.AddRange(
                from configuration in await ListAsync(client, resource, stopping)
                from hook in configuration.Root.Items("webhooks")
                where hook.Text("failurePolicy") != "Ignore"
                select (resource.Resource.TrimEnd('s'), configuration.Name, hook.Text("name")));
        }

        if (hooks.Count == 0)
        {
            return [];
        }

        string?[] errors = await Task.WhenAll(Samples().Select(s => ErrorOfAsync(client, s.Resource, s.Namespace, s.Json, stopping)));
        List<ProblemException> dead = [];
        foreach ((string kind, string configuration, string name) in hooks)
        {
            // The API has no reason for this error; upstream's message is all that names the webhook.
            if (Array.Find(errors, e => e?.Contains($"failed calling webhook \"{name}\"", StringComparison.Ordinal) == true) is { } error)
            {
                dead.Add(new ProblemException(VisibleText.Line($"the cluster's own writes fail: {error}"),
                    $"kubectl delete {kind} {ShellText.Quote(configuration)}; only if its server cannot be brought back, "
                    + "because all writes then pass unchecked"));
            }
        }

        return dead;
    }

    private static IEnumerable<(GroupVersionResource Resource, string Namespace, JsonObject Json)> Samples()
    {
        static JsonObject Named() => new() { ["metadata"] = new JsonObject { ["generateName"] = "kapell-status-" } };
        JsonObject pod = Named(), slice = Named();
        pod["spec"] = new JsonObject { ["containers"] = new JsonArray(new JsonObject { ["name"] = "c", ["image"] = "busybox" }) };
        slice["addressType"] = "IPv4";
        return [(Resources.Pods, "default", pod), (Resources.EndpointSlices, "default", slice),
            (Resources.Leases, "kube-node-lease", Named()), (Resources.Nodes, "", Named())];
    }

    /// <returns>Null unless the dry run ends with an internal error.</returns>
    private static async Task<string?> ErrorOfAsync(
        KubeClient client, GroupVersionResource resource, string space, JsonObject json, CancellationToken stopping)
    {
        try
        {
            await client.CreateAsync(resource, new ObjectKey(space, ""), json, DryRun, stopping);
            return null;
        }
        catch (StatusException e)
        {
            return e.Code == 500 ? e.Message : null;
        }
    }

    private static async Task<IReadOnlyList<KubeObject>> ListAsync(
        KubeClient client, GroupVersionResource resource, CancellationToken stopping)
    {
        try
        {
            return (await client.ListAsync(resource, "", stopping)).Items;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return []; // --runtime-config has switched the resource off
        }
    }
}
