using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>Who uses a cluster's keys beside its servers: worker nodes, pods, and the secrets in the store.</summary>
/// <param name="client">With all rights.</param>
internal sealed partial class KeyUsers(KubeClient client, ClusterLayout layout)
{
    /// <summary>In the description of the cluster: the exchange of keys and its step, which nodes follow.</summary>
    public const string StepKey = "keys";

    /// <summary>On a node: the same, once it has done so.</summary>
    public const string Annotation = "kapell.io/keys";

    /// <summary>Tells worker nodes which authorities count now. A cluster that never invited one has nobody to tell.</summary>
    public async Task PublishAsync(string mark, CancellationToken stopping)
    {
        try
        {
            KubeObject info = await client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping);
            string authorities = Convert.ToBase64String(await File.ReadAllBytesAsync(layout.PkiFile("ca.crt"), stopping));
            string content = AuthorityLine().Replace(info.Root.Get("data").Text(ClusterInfo.Content),
                m => m.Groups[1].Value + authorities);
            await client.PatchAsync(Resources.ConfigMaps, ClusterInfo.Key, PatchKind.Merge,
                new JsonObject { ["data"] = new JsonObject { [ClusterInfo.Content] = content, [StepKey] = mark } }, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // kapell invite makes it.
        }
    }

    /// <summary>Worker nodes that have not followed yet.</summary>
    /// <param name="servers">They follow by themselves.</param>
    public async Task<(IReadOnlyList<string> Ready, IReadOnlyList<string> Away)> BehindAsync(string mark, IReadOnlyList<string> servers,
        CancellationToken stopping)
    {
        KubeList nodes = await client.ListAsync(Resources.Nodes, "", stopping);
        ILookup<bool, string> behind = nodes.Items
            .Where(n => n.Annotations.ContainsKey("kapell.io/machine") && !servers.Contains(n.Name)
                && n.Annotations.GetValueOrDefault(Annotation) != mark)
            .ToLookup(static n => n.IsReady(), static n => n.Name);
        return ([.. behind[true]], [.. behind[false]]);
    }

    /// <summary>Writes every secret again, so that the new key encrypts it.</summary>
    /// <returns>How many there are.</returns>
    public async Task<int> RenewSecretsAsync(CancellationToken stopping)
    {
        KubeList secrets = await client.ListAsync(Resources.Secrets, "", stopping);
        foreach (KubeObject secret in secrets.Items)
        {
            try
            {
                await client.UpdateAsync(Resources.Secrets, secret.Key, secret.ToNode(), stopping);
            }
            catch (StatusException e) when (e.IsConflict || e.IsNotFound)
            {
                // Somebody has written or deleted it since.
            }
        }

        return secrets.Items.Count;
    }

    /// <summary>
    /// Pods that may hold a former authority or token in memory: they have run since before, and get them in a file that some programs
    /// read only when they start. Terminating pods do not count: a rollout is complete while they still run.
    /// </summary>
    /// <returns>Who can start them again, as <c>NAMESPACE KIND/NAME</c>.</returns>
    public async Task<IReadOnlyList<string>> OlderPodsAsync(DateTimeOffset since, CancellationToken stopping)
    {
        KubeList pods = await client.ListAsync(Resources.Pods, "", stopping);
        return [.. pods.Items.Where(p => p.Status.Text("phase") == "Running" && !p.IsDeleting && HasToken(p) && StartOf(p) < since)
            .Select(static p => $"{p.Namespace} {OwnerOf(p)}").Distinct().Order(StringComparer.Ordinal)];
    }

    private static bool HasToken(KubeObject pod) => pod.Spec.Items("volumes").SelectMany(static v => v.Get("projected").Items("sources"))
        .Any(static s => s.Get("serviceAccountToken").ValueKind == System.Text.Json.JsonValueKind.Object);

    private static DateTimeOffset StartOf(KubeObject pod) =>
        KubeTime.TryParse(pod.Status.Text("startTime"), out DateTimeOffset start) ? start : DateTimeOffset.MinValue;

    internal static string OwnerOf(KubeObject pod)
    {
        System.Text.Json.JsonElement owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static o => o.Bool("controller"));
        string kind = owner.Text("kind"), name = owner.Text("name");
        string hash = "-" + pod.Labels.GetValueOrDefault("pod-template-hash", "");
        return kind == "ReplicaSet" && hash.Length > 1 && name.EndsWith(hash, StringComparison.Ordinal)
            ? $"deployment/{name[..^hash.Length]}"
            : kind.Length > 0 ? $"{kind.ToLowerInvariant()}/{name}" : $"pod/{pod.Name}";
    }

    [GeneratedRegex(@"(certificate-authority-data: )\S+")]
    private static partial Regex AuthorityLine();
}
