using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>Handles the other users of the cluster's keys in a rotation: worker nodes, pods and stored secrets.</summary>
/// <param name="client">A client with administrator rights.</param>
internal sealed partial class KeyUsers(KubeClient client, ClusterLayout layout)
{
    /// <summary>The key in cluster-info that publishes the rotation's id and step to the worker nodes.</summary>
    public const string StepKey = "keys";

    /// <summary>The annotation in which a node reports the rotation's id and the step that it has completed.</summary>
    public const string Annotation = "kapell.io/keys";

    /// <summary>Puts the folder's CAs into the kubeconfig of cluster-info.</summary>
    public static string WithAuthorities(string kubeconfig, ClusterLayout layout)
    {
        string authorities = Convert.ToBase64String(File.ReadAllBytes(layout.PkiFile("ca.crt")));
        return AuthorityLine().Replace(kubeconfig, m => m.Groups[1].Value + authorities);
    }

    /// <summary>Publishes the current CAs and step in cluster-info, if that exists.</summary>
    public async Task PublishAsync(string mark, CancellationToken stopping)
    {
        try
        {
            KubeObject info = await client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping);
            string content = WithAuthorities(info.Root.Get("data").Text(ClusterInfo.Content), layout);
            await client.PatchAsync(Resources.ConfigMaps, ClusterInfo.Key, PatchKind.Merge,
                new JsonObject { ["data"] = new JsonObject { [ClusterInfo.Content] = content, [StepKey] = mark } }, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // kapell invite has never created cluster-info, so no worker node has joined.
        }
    }

    /// <summary>Rewrites every secret, so that the new key encrypts it.</summary>
    /// <returns>The number of secrets.</returns>
    public async Task<int> RenewSecretsAsync(CancellationToken stopping)
    {
        KubeList secrets = await client.ListAsync(Resources.Secrets, "", new ListOptions { MetadataOnly = true }, stopping);
        foreach (KubeObject secret in secrets.Items)
        {
            try
            {
                KubeObject whole = await client.GetAsync(Resources.Secrets, secret.Key, stopping);
                await client.UpdateAsync(Resources.Secrets, secret.Key, whole.ToNode(), stopping);
            }
            catch (StatusException e) when (e.IsConflict || e.IsNotFound)
            {
                // The secret was rewritten or deleted since the list.
            }
        }

        return secrets.Items.Count;
    }

    /// <returns>The number of bootstrap tokens that were deleted.</returns>
    public async Task<int> RevokeInvitationsAsync(CancellationToken stopping)
    {
        KubeObject[] tokens = [.. (await client.ListAsync(Resources.Secrets, BootstrapToken.Namespace, stopping)).Items
            .Where(static s => s.Root.Text("type") == BootstrapToken.SecretType)];
        foreach (KubeObject token in tokens)
        {
            await client.DeleteAsync(Resources.Secrets, token.Key, DeleteOptions.None, stopping);
        }

        return tokens.Length;
    }

    /// <summary>
    /// Finds pods that may cache an old CA or token: they started before the rotation, and some programs read the mounted files only once.
    /// Terminating pods are ignored, because a rollout is complete while they still run.
    /// </summary>
    /// <returns>The workloads to restart, as <c>NAMESPACE KIND/NAME</c>.</returns>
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
