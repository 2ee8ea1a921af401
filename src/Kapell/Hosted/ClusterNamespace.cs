using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Cli.Hosted;

/// <summary>Reads the Clusters and volumes of one namespace of the managing cluster, for the verbs of <c>kapell cluster</c>.</summary>
internal sealed class ClusterNamespace(KubeClient client, string space, TimeProvider time)
{
    public KubeClient Client => client;

    public string Name => space;

    /// <summary>The flag that a suggested command needs for this namespace.</summary>
    public string Flag => space == client.Config.Namespace ? "" : " -n " + space;

    public static string MessageOf(HostedCluster cluster, string condition = "Ready") =>
        cluster.Object.Status.Items("conditions").FirstOrDefault(c => c.Text("type") == condition).Text("message");

    public static string VolumeOf(KubeObject part) => part.Labels.GetValueOrDefault(TenantObjects.VolumeLabel, part.Name);

    public string Describe(string name) => $"see kubectl describe cluster {name}{Flag}";

    public UpException NoSuch(string name) =>
        new($"the namespace {space} has no cluster and no volume named {name}", $"kapell cluster list{Flag}");

    /// <summary>See <see cref="Polling.UntilAsync"/>.</summary>
    public Task UntilAsync(string what, string next, Func<Task<string?>> attempt) =>
        new Polling(time, TimeSpan.FromMinutes(2)) { Interval = TimeSpan.FromMilliseconds(50) }.UntilAsync(what, next, async () =>
        {
            string? reason = await attempt();
            Progress.OfProcess?.Reason = reason;
            return reason;
        }, default);

    public async Task<HostedCluster> GetAsync(string name) => new(await client.GetAsync(HostedCluster.Resource, new(space, name), default));

    public async Task<HostedCluster?> FindAsync(string name) =>
        await client.FindAsync(HostedCluster.Resource, new(space, name), default) is { } found ? new HostedCluster(found) : null;

    public Task<KubeObject?> FindSecretAsync(string name) => client.FindAsync(Resources.Secrets, new(space, name), default);

    public async Task<TenantKeys> KeysOfAsync(string volume) => TenantKeys.Find(await FindSecretAsync(volume))
        ?? throw new UpException($"the Secret {volume}, with the cluster's keys, is missing or damaged", "put it back from a copy");

    public async Task<HostedCluster[]> ListAsync() =>
        [.. (await ListAsync(HostedCluster.Resource, "")).Select(static c => new HostedCluster(c))];

    public async Task<IReadOnlyList<KubeObject>> ListAsync(GroupVersionResource resource, string labels) =>
        (await client.ListAsync(resource, space, new ListOptions { LabelSelector = labels }, default)).Items;

    /// <summary>The claims of control planes, the oldest first.</summary>
    public async Task<IEnumerable<KubeObject>> ClaimsAsync() =>
        (await ListAsync(Resources.PersistentVolumeClaims, $"{HostedCluster.Label},!{TenantObjects.NodeLabel}"))
        .Where(static claim => !claim.IsDeleting).OrderBy(static c => c.Metadata.Text("creationTimestamp"), StringComparer.Ordinal);

    /// <summary>See <see cref="NodeClaims"/>.</summary>
    public async Task<KubeObject[]> NodeClaimsAsync() =>
        [.. (await ListAsync(Resources.PersistentVolumeClaims, $"{HostedCluster.Label},{TenantObjects.NodeLabel}"))
            .Where(static claim => !claim.IsDeleting)];
}
