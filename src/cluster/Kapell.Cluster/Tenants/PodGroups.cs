using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Autoscaler.Groups;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// The autoscaler's provider for nodes that are pods of the managing cluster. It only keeps a list of the wanted nodes' names, which the
/// manager reads: the control plane has no rights there.
/// </summary>
internal sealed class PodGroups(IReadOnlyList<NodeGroupSpec> groups, ClusterLayout layout, Func<KubeClient> connect) : INodeProvider
{
    private const int SuffixLength = 6;
    private readonly Lock _gate = new(); // guards changes of _nodes: the autoscaler removes nodes concurrently
    private volatile string[] _nodes = [];
    private string[] _holders = []; // as of the start; they may register late, after a long copy
    private HashSet<string> _registered = [];

    public bool HasAny => groups.Count > 0;

    public IReadOnlyList<string> Nodes => _nodes;

    private string File => layout.ConfFile("node-pods");

    /// <summary>Picks <see cref="TenantState.Holders"/> from the PersistentVolumes, also those of groups that were removed.</summary>
    public static string[] HoldersOf(IEnumerable<KubeObject> volumes) => [.. volumes
        .Where(static v => v.Status.Text("phase") != "Released" || v.Spec.Text("persistentVolumeReclaimPolicy") == "Retain")
        .OrderByDescending(static v => v.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
        .SelectMany(PlacesOf).Where(static node => NodePods.GroupOf(node).Length + 1 + SuffixLength == node.Length).Distinct()];

    /// <summary>Lists the nodes with volumes, except those that a fork simulates.</summary>
    public static async Task<string[]> ReadHoldersAsync(KubeClient client, CancellationToken cancellation)
    {
        KubeList volumes = await client.ListAsync(Resources.PersistentVolumes, "", cancellation);
        KubeList nodes = await client.ListAsync(Resources.Nodes, "", cancellation);
        IEnumerable<KubeObject> others =
            nodes.Items.Where(static n => n.Labels.ContainsKey(TenantSeed.CopyLabel) || !n.Labels.ContainsKey(TenantObjects.NodeLabel));
        return [.. HoldersOf(volumes.Items).Except(others.Select(static node => node.Name))];
    }

    /// <summary>Reads the list, and fits it to the groups' limits.</summary>
    /// <param name="running">The nodes that another replica has left; null takes this volume's own list.</param>
    /// <param name="holders">The nodes with volumes. They return under their names, and are the last that a smaller group loses.</param>
    public void Load(IReadOnlyList<string>? running, string[] holders)
    {
        string[] saved = System.IO.File.Exists(File) ? System.IO.File.ReadAllLines(File) : [];
        IEnumerable<string> known = (running ?? saved).OrderByDescending(node => holders.Contains(node)).Concat(holders);
        string[] kept = [.. NodePods.Wanted(groups, known).Select(static w => w.Node)];
        string[] all = [.. kept, .. groups.SelectMany(g => NewNames(g, g.Min - kept.Count(n => NodePods.GroupOf(n) == g.Name)))];
        (_nodes, _holders) = (saved, holders);
        Save(all);
    }

    /// <summary>Saves the running nodes on a standby, which may become the only replica.</summary>
    public void Remember(IReadOnlyList<string> running) => Save([.. running]);

    /// <summary>
    /// Also deletes the Nodes that have left the list. That cannot be done once: a node registers again until its pod stops.
    /// </summary>
    public async Task<IReadOnlyList<INodeGroup>> GroupsAsync(CancellationToken cancellation)
    {
        using KubeClient client = connect();
        try
        {
            KubeList nodes = await client.ListAsync(Resources.Nodes, "", new ListOptions { LabelSelector = TenantObjects.NodeLabel },
                cancellation);
            _registered = [.. nodes.Items.Select(static n => n.Name)];
            foreach (KubeObject gone in nodes.Items.Where(n => n.Labels[TenantObjects.NodeLabel] == n.Name && !_nodes.Contains(n.Name)
                && !n.Labels.ContainsKey(TenantSeed.CopyLabel)))
            {
                await client.DeleteAsync(Resources.Nodes, gone.Key, new DeleteOptions { PreconditionUid = gone.Uid }, cancellation);
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, cancellation))
        {
            throw new ProviderException("former nodes cannot be deleted: " + Polling.Reason(e));
        }

        return [.. groups.Select(g => new Group(this, g))];
    }

    public Task<string> GroupOfAsync(KubeObject node, CancellationToken cancellation) =>
        Task.FromResult(_nodes.Contains(node.Name) ? NodePods.GroupOf(node.Name) : "");

    /// <summary>Picks <see cref="TenantState.Volumes"/> from the PersistentVolumes.</summary>
    /// <param name="isFork">True leaves out the volumes of former nodes, which a fork simulates.</param>
    public NodeVolume[] VolumesOf(IEnumerable<KubeObject> volumes, bool isFork)
    {
        bool IsOfGroup(string node) => groups.Any(g => NodePods.GroupOf(node) == g.Name && node.Length == g.Name.Length + 1 + SuffixLength);
        List<NodeVolume> local = [];
        foreach (KubeObject volume in volumes.Where(static v => v.Status.Text("phase") == "Bound" && !RestoredVolumes.IsAwaited(v)))
        {
            if (PlacesOf(volume) is [string node] && (_nodes.Contains(node) || (!isFork && IsOfGroup(node))))
            {
                JsonElement claim = volume.Spec.Get("claimRef");
                string created = NodeClaims.SinceOf(volume) ?? volume.Metadata.Text("creationTimestamp");
                local.Add(new(node, $"{claim.Text("namespace")}/{claim.Text("name")}", created));
            }
        }

        return [.. local.OrderBy(static v => v.Created, StringComparer.Ordinal).GroupBy(static v => v.Node)
            .SelectMany(static ofNode => new[] { ofNode.First(), ofNode.Last() }).Distinct()];
    }

    private static string[] PlacesOf(KubeObject volume) => [.. volume.Spec.Get("nodeAffinity", "required").Items("nodeSelectorTerms")
        .SelectMany(static term => term.Items("matchExpressions").Concat(term.Items("matchFields")))
        .SelectMany(static rule => rule.Items("values")).Select(static value => value.ToString())];

    private static IEnumerable<string> NewNames(NodeGroupSpec group, int count) =>
        Enumerable.Range(0, Math.Max(0, count))
            .Select(_ => $"{group.Name}-{RandomNumberGenerator.GetHexString(SuffixLength, lowercase: true)}");

    private void Save(string[] nodes)
    {
        if (!nodes.SequenceEqual(_nodes))
        {
            PrivateFile.Write(File, Encoding.ASCII.GetBytes(string.Concat(nodes.Select(static n => n + "\n"))));
            _nodes = nodes;
        }
    }

    private sealed class Group(PodGroups all, NodeGroupSpec spec) : INodeGroup
    {
        public string Id => spec.Name;

        public int MinSize => spec.Min;

        public int MaxSize => spec.Max;

        private IEnumerable<string> Own => all._nodes.Where(n => NodePods.GroupOf(n) == spec.Name);

        public Task<int> TargetSizeAsync(CancellationToken cancellation) => Task.FromResult(Own.Count());

        public Task IncreaseAsync(int by, CancellationToken cancellation) => SaveAsync(() => [.. all._nodes, .. NewNames(spec, by)]);

        public Task GiveUpAsync(int count, CancellationToken cancellation) =>
            SaveAsync(() => [.. all._nodes.Except(Own.Except(all._registered).Except(all._holders).Take(count))]);

        public Task DeleteAsync(KubeObject node, CancellationToken cancellation) => SaveAsync(() => [.. all._nodes.Except([node.Name])]);

        public Task<KubeObject?> TemplateAsync(CancellationToken cancellation)
        {
            JsonObject Room() => new() { ["cpu"] = spec.Cpu, ["memory"] = spec.Memory, ["pods"] = "110", ["ephemeral-storage"] = "10Gi" };
            return Task.FromResult<KubeObject?>(KubeObject.From(new JsonObject
            {
                ["metadata"] = new JsonObject
                {
                    ["name"] = spec.Name,
                    ["labels"] = new JsonObject
                    {
                        [TenantObjects.GroupLabel] = spec.Name,
                        ["kubernetes.io/os"] = "linux"
                    },
                },
                ["status"] = new JsonObject { ["capacity"] = Room(), ["allocatable"] = Room() },
            }));
        }

        public Task<ScaleDownSettings> SettingsAsync(ScaleDownSettings usual, CancellationToken cancellation) => Task.FromResult(usual);

        private Task SaveAsync(Func<string[]> nodes)
        {
            try
            {
                lock (all._gate)
                {
                    all.Save(nodes());
                }

                return Task.CompletedTask;
            }
            catch (IOException e)
            {
                throw new ProviderException($"{all.File} cannot be written: {e.Message}");
            }
        }
    }
}
