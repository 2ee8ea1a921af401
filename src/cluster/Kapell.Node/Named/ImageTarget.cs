using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Images;
using Kapell.Node.Runtime;

namespace Kapell.Node.Named;

/// <summary>The folder that a <c>kapell images</c> command changes, and the clusters that must follow.</summary>
/// <param name="SharedFolder">The folder of archives that any cluster may read.</param>
/// <param name="Cluster">The one cluster that the command names; null for all that read the shared folder.</param>
[SupportedOSPlatform("linux")]
internal sealed record ImageTarget(string SharedFolder, ClusterImages? Cluster, TimeProvider Time)
{
    /// <summary>The folder that gets new archives.</summary>
    public string Folder => Cluster?.Layout.OwnImages ?? SharedFolder;

    private ClusterImages[] Clusters => Cluster is null ? [.. ClusterImages.Reading(SharedFolder, Time)] : [Cluster];

    /// <summary>True if the command names neither a cluster nor a folder.</summary>
    public bool MeansUsual { get; init; }

    /// <summary>True if removing and pruning only name the loss.</summary>
    public bool IsDryRun { get; init; }

    /// <summary>A cluster that the command is meant for, and whose nodes only root reaches; null for root.</summary>
    private ClusterLayout? OutOfReach => ClusterLayout.IsRoot || (MeansUsual && Clusters.Any(static c => !c.IsOfRoot)) ? null
        : (MeansUsual ? new PodCidrFiles(PodCidrFiles.DefaultFolder).Clusters().Concat(ClusterCatalog.Visible.SelectMany(c => c.Layouts))
            : Clusters.Select(static c => c.Layout)).FirstOrDefault(layout => new ClusterImages(layout, Time).IsOfRoot);

    /// <exception cref="UpException">The user is not root, and the clusters that the command is meant for are.</exception>
    public void RefuseOutOfReach()
    {
        if (OutOfReach is { } roots)
        {
            throw new UpException($"only root reaches the nodes of the cluster in {roots.DataDir}, so nothing was changed",
                "the same command with sudo; or push to the registry of kapell up --registry");
        }
    }

    public IEnumerable<string> List(Action<string> warn) => new ImageStore(SharedFolder, warn).References
        .Union(new ImageStore(FallbackImages.FolderIn(SharedFolder), warn).References)
        .Union(Clusters.SelectMany(static c => c.OwnReferences)).Order(StringComparer.Ordinal);

    /// <summary>Gives all nodes, also those that start later, the images of the archive that was just written.</summary>
    public async Task LoadAsync(IReadOnlyList<string> images, TextWriter output, CancellationToken stopping)
    {
        Record(images, isForAllNodes: true, output);
        if (OutOfReach is { } roots)
        {
            output.WriteLine($"not loaded: the image is in {Folder}, but only root reaches the nodes of the cluster in {roots.DataDir}\n"
                + "  next: for that cluster, the same command with sudo");
            return;
        }

        ClusterImages[] clusters = Clusters;
        if (clusters.Length == 0)
        {
            output.WriteLine($"not loaded: no running cluster reads {Folder}; one that starts loads it");
        }

        foreach (ClusterImages cluster in clusters)
        {
            await cluster.LoadAsync(images, output, stopping);
        }
    }

    /// <summary>Updates only the nodes that have an older image with this tag.</summary>
    public Task RefreshAsync(string image, TextWriter output, CancellationToken stopping)
    {
        Record([image], isForAllNodes: false, output);
        if (OutOfReach is not null)
        {
            return Task.CompletedTask;
        }

        return Task.WhenAll(Clusters.SelectMany(static c => c.Nodes()).Select(node => node.RefreshAsync(image, stopping)));
    }

    public async Task RemoveAsync(string image, TextWriter output, CancellationToken stopping)
    {
        if (image == ImageBuilder.PauseReference)
        {
            throw new UpException($"every pod needs {image}", "leave it");
        }

        if (Cluster is { Runs: false })
        {
            throw new UpException($"no real node runs on {Cluster.Layout.DataDir}, and a stopped one would keep the image", "kapell up");
        }

        if (Clusters.Count(c => c.OwnReferences.Contains(image)) > 1)
        {
            throw new UpException($"several clusters have their own {image}", "name one with --name or --data-dir");
        }

        ImageStore shared = new(SharedFolder, output.WriteLine);
        UpException unknown = new($"no image {image} was imported, pushed or pulled", "kapell images list");
        if (IsDryRun)
        {
            List<string> places = Cluster is null && shared.References.Contains(image) ? [SharedFolder] : [];
            places.AddRange(Clusters.Where(c => c.OwnReferences.Contains(image)).Select(static c => c.Layout.DataDir));
            foreach (NodeRuntime node in Clusters.SelectMany(static c => c.Nodes()))
            {
                places.AddRange(await node.HasAsync(image, stopping) ? [node.Name] : []);
            }

            if (places.Count == 0 && !shared.References.Contains(image))
            {
                throw unknown;
            }

            output.WriteLine($"would remove {image} from {string.Join(", ", places.DefaultIfEmpty("nowhere"))}");
            return;
        }

        bool wasFound = Cluster is null && shared.Remove(image);
        foreach (ClusterImages cluster in Clusters)
        {
            wasFound |= await cluster.RemoveAsync(image, output, stopping);
        }

        if (shared.References.Contains(image))
        {
            output.WriteLine($"{image} stays in {SharedFolder}, which other clusters read too; remove it there with --dir");
            return;
        }

        if (!wasFound)
        {
            throw unknown;
        }

        output.WriteLine("removed " + image);
    }

    public async Task PruneAsync(bool withPushedTags, TextWriter output, CancellationToken stopping)
    {
        if (Clusters is not [var cluster])
        {
            throw new UpException($"{Clusters.Length} running clusters read {Folder}", "name one with --name or --data-dir");
        }

        await cluster.PruneAsync(withPushedTags, IsDryRun, output, stopping);
    }

    private void Record(IReadOnlyList<string> images, bool isForAllNodes, TextWriter output)
    {
        ImageStore archives = new(SharedFolder, output.WriteLine) { OwnFolder = Cluster?.Layout.OwnImages };
        foreach (string image in images)
        {
            try
            {
                archives.RecordImport(image, SavedImages.FileNameIn(Folder, images), isForAllNodes);
            }
            catch (UnauthorizedAccessException e)
            {
                // A user may write archives into a shared folder whose records are root's.
                output.WriteLine($"warning: an earlier import of {image} may keep the tag, because this one is not recorded: {e.Message}");
            }
        }
    }
}
