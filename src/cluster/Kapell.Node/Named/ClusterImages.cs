using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>The images of one cluster, with or without a name: its folders, its registry, and its nodes on this machine.</summary>
internal sealed class ClusterImages(ClusterLayout layout, TimeProvider time)
{
    private readonly PushedImages _pushed = new(layout, time);

    public ClusterLayout Layout => layout;

    public bool Runs => InstanceLock.Holder(layout) is not null && NodeChoice.HasRealNode(layout);

    /// <summary>True if the cluster has real nodes of root. An ordinary user can look only into that user's own isolated node.</summary>
    public bool IsOfRoot => NodeChoice.HasRealNode(layout) && (ClusterLayout.IsRoot || !Directory.Exists(layout.Machine + "/disk"));

    /// <summary>The folder of <c>--images</c>, which other clusters may read too.</summary>
    public string SharedFolder => Setting("images")
        ?? (IsOfRoot ? Path.Combine(ClusterLayout.ClusterDataDir, "images") : ClusterLayout.DefaultImages);

    /// <summary>The images that only this cluster has. The node's log reports unreadable archives.</summary>
    public IEnumerable<string> OwnReferences => new ImageStore(layout.OwnImages, static _ => { }).References.Union(_pushed.References);

    /// <summary>The server's root folder as this process reaches it; null if its isolated node is off.</summary>
    [SupportedOSPlatform("linux")]
    private string? ServerRoot => layout.IsIsolated ? new IsolatedNode(layout, time).Root : "";

    /// <summary>Finds the running clusters of this network namespace that serve a folder of archives.</summary>
    public static IEnumerable<ClusterImages> Reading(string folder, TimeProvider time) =>
        from layout in new PodCidrFiles(PodCidrFiles.DefaultFolder).Clusters().Append(new ClusterLayout(ClusterLayout.ClusterDataDir))
            .Concat(ClusterCatalog.Visible.SelectMany(static c => c.Layouts)).Append(new ClusterLayout(ClusterLayout.DefaultDataDir))
            .DistinctBy(static l => l.DataDir)
        where InstanceLock.Holder(layout) is { } holder && NodeIdentity.SharesNetwork(holder) && File.Exists(layout.ReadyFile)
        let cluster = new ClusterImages(layout, time)
        where cluster.Runs && MountTable.RealPath(cluster.SharedFolder) == MountTable.RealPath(folder)
        select cluster;

    /// <summary>The running nodes on this machine.</summary>
    [SupportedOSPlatform("linux")]
    public IEnumerable<NodeRuntime> Nodes()
    {
        if (Runs && ServerRoot is { } root)
        {
            yield return new NodeRuntime(Setting("node-name") ?? layout.DataDir, root + layout.ContainerdSocket, time);
        }

        foreach (Worker worker in NamedCluster.In(layout) is { } named ? Worker.Of(named) : [])
        {
            if (NodeOf(worker) is { } node)
            {
                yield return node;
            }
        }
    }

    /// <returns>Null if the worker does not run.</returns>
    [SupportedOSPlatform("linux")]
    public NodeRuntime? NodeOf(Worker worker)
    {
        if (ServerRoot is not { } server || worker.Machine(time, server).Root is not { } root || InstanceLock.Holder(worker.Data) is null)
        {
            return null;
        }

        string socket = new ClusterLayout(ClusterLayout.ClusterDataDir).ContainerdSocket;
        return new NodeRuntime(worker.Name, root + socket, time);
    }

    /// <summary>Gives every node the content that was just written under these names, and names the nodes out of reach.</summary>
    [SupportedOSPlatform("linux")]
    public async Task LoadAsync(IReadOnlyList<string> images, TextWriter output, CancellationToken stopping)
    {
        NodeRuntime[] nodes = [.. Nodes()];
        foreach (string image in images)
        {
            _pushed.Remove(image); // a pushed tag would hide the archive
            await Task.WhenAll(nodes.Select(node => node.PullAsync(image, stopping)));
        }

        string[] names = [.. nodes.Select(static n => n.Name)];
        output.WriteLine(names.Length > 0 ? $"loaded on {string.Join(", ", names)}"
            : $"not loaded: no real node runs on {layout.DataDir}; one that starts loads it");
        if (!Runs || !File.Exists(layout.Kubeconfig))
        {
            return;
        }

        string[] others = [.. (await ListAsync(Resources.Nodes, stopping))
            .Where(static n => n.Status.Get("nodeInfo").Text("containerRuntimeVersion").StartsWith("containerd", StringComparison.Ordinal))
            .Select(static n => n.Name).Except(names)];
        if (others.Length > 0)
        {
            output.WriteLine($"not loaded on {string.Join(", ", others)}, which do not run on this machine: import the image there too");
        }
    }

    /// <summary>Removes a tag from the cluster's own folder, its registry and its nodes. Running containers go on.</summary>
    /// <returns>False if none of them has it.</returns>
    [SupportedOSPlatform("linux")]
    public async Task<bool> RemoveAsync(string image, TextWriter output, CancellationToken stopping)
    {
        bool wasStored = new ImageStore(layout.OwnImages, output.WriteLine).Remove(image) | _pushed.Remove(image);
        bool[] wasLoaded = await Task.WhenAll(Nodes().Select(node => node.UntagAsync(image, stopping)));
        return wasStored || wasLoaded.Contains(true);
    }

    /// <summary>Deletes the content that has no tag, and that no container uses.</summary>
    /// <param name="withPushedTags">True to first remove the pushed tags that no pod or pod template names.</param>
    [SupportedOSPlatform("linux")]
    public async Task PruneAsync(bool withPushedTags, bool isDryRun, TextWriter output, CancellationToken stopping)
    {
        NamedCluster? named = NamedCluster.In(layout);
        if (withPushedTags && named is not null && new SavedStates(named, time).Names.FirstOrDefault() is { } state)
        {
            throw new UpException($"the saved state \"{state}\" of {named.Name} may need any pushed tag, so nothing was removed",
                $"kapell save {named.Name} {state} --delete; or kapell images rm IMAGE --name {named.Name}, then prune without --all");
        }

        NodeRuntime[] nodes = [.. Nodes()];
        if (nodes.Length < 1 + (named is null ? 0 : Worker.Of(named).Length))
        {
            throw new UpException($"not all nodes of {layout.DataDir} run, so the images in use are unknown", "kapell up");
        }

        RuntimeImage[][] present = await Task.WhenAll(nodes.Select(node => node.ListAsync(stopping)));
        RuntimeImage[] used = [.. present.SelectMany(static images => images).Where(static i => i.IsInUse)];

        // A tag that was pushed again has left its running image, but the pod still names it.
        string[] asked = [.. used.SelectMany(static i => i.Tags), .. withPushedTags ? await ImagesOfWorkloadsAsync(stopping) : []];
        string[] dropped = withPushedTags ? [.. _pushed.References.Except(asked).Where(name => !_pushed.IsArtifact(name))] : [];
        bool IsUnused(RuntimeImage image) => !image.IsInUse && image.Tags.All(dropped.Contains);
        if (isDryRun)
        {
            Array.ForEach(dropped, image => output.WriteLine("would remove " + image));
            output.WriteLine($"would prune {CountedNoun.Of(present.Sum(images => images.Count(IsUnused)), "image")} from the nodes, "
                + "and the registry's unused content without a tag");
            return;
        }

        foreach (string image in dropped)
        {
            _pushed.Remove(image);
            output.WriteLine("removed " + image);
        }

        int removed = 0;
        foreach ((NodeRuntime node, RuntimeImage[] images) in nodes.Zip(present))
        {
            foreach (RuntimeImage image in images.Where(IsUnused))
            {
                await node.RemoveAsync(image, stopping);
                removed++;
            }
        }

        long freed = await _pushed.PruneAsync(used.SelectMany(static i => i.Digests), stopping);
        output.WriteLine($"pruned {CountedNoun.Of(removed, "image")} from the nodes, and {freed >> 10} KiB from the registry");
    }

    private async Task<IEnumerable<string>> ImagesOfWorkloadsAsync(CancellationToken stopping)
    {
        GroupVersionResource[] workloads =
        [
            Resources.Pods, Resources.Deployments, Resources.ReplicaSets, Resources.ReplicationControllers, Resources.StatefulSets,
            Resources.DaemonSets, Resources.Jobs, Resources.CronJobs,
        ];
        return from objects in await Task.WhenAll(workloads.Select(resource => ListAsync(resource, stopping)))
               from workload in objects
               let owner = workload.Spec.Has("jobTemplate") ? workload.Spec.Get("jobTemplate").Get("spec") : workload.Spec
               let pod = owner.Has("template") ? owner.Get("template").Get("spec") : owner
               from container in pod.Items("containers").Concat(pod.Items("initContainers"))
               select ImageStore.Normalize(container.Text("image"));
    }

    private async Task<IEnumerable<KubeObject>> ListAsync(GroupVersionResource resource, CancellationToken stopping)
    {
        using KubeClient client = new(Kubeconfig.LoadRestConfig(layout.Kubeconfig) with { Timeout = TimeSpan.FromSeconds(30) }, time);
        return (await client.ListAsync(resource, "", stopping)).Items;
    }

    private string? Setting(string name) => new KeptFlags(layout).ReadInForce().FirstOrDefault(s => s.Name == name && s.Text != "")?.Text;
}
