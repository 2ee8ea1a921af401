using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Contexts;
using Kapell.Node.Runtime;
using Kapell.Node.Traffic;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>Stops and deletes a named cluster. Each step can be repeated, and the folder, which proves the rest, goes last.</summary>
internal sealed class Teardown(NamedCluster cluster, TimeProvider time, TextWriter output)
{
    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(30);

    private ClusterLayout Layout => cluster.Layout;

    private VolumesLink Link => new(Layout);

    /// <summary>A linked folder of volumes that is not provably the cluster's own, and so stays; otherwise null.</summary>
    private string? KeptVolumes => Link.Own is null ? Link.Current : null;

    /// <summary>Names the volumes, which a reset replaces too.</summary>
    public string DescribeVolumes()
    {
        string volumes = CountedNoun.Of(KeptVolumes is null ? Count(Layout.Volumes) : 0, "local volume");
        return Link.Own is { } own ? $"{volumes} (in {own})" : volumes;
    }

    /// <summary>Names what a deletion loses.</summary>
    public string DescribeLoss()
    {
        int images = new ClusterImages(Layout, time).OwnReferences.Count();
        string[] states = [.. new SavedStates(cluster, time).Names];
        return $"all objects, {CountedNoun.Of(Worker.Of(cluster).Length + 1, "node")}, {DescribeVolumes()}, "
            + $"{CountedNoun.Of(images, "image")}, {CountedNoun.Of(ClusterBackup.List(Layout.Backups).Count, "backup")} and "
            + $"{CountedNoun.Of(states.Length, "saved state")}{(states.Length > 0 ? $" ({string.Join(", ", states)})" : "")}";
    }

    /// <summary>The checks before anything is stopped.</summary>
    /// <exception cref="UpException">The cluster cannot be removed from here, or its folder holds somebody else's mount.</exception>
    public void Check()
    {
        if (InstanceLock.Holder(Layout) is { } holder && !NodeIdentity.SharesNetwork(holder))
        {
            throw new UpException($"{cluster.Name} runs in another network namespace", $"run the command with nsenter --net -t {holder}");
        }

        if (!Platform.IsLinux)
        {
            return;
        }

        IEnumerable<string> ofPods = MountTable.AtOrBelow(Layout.Kubelet).Concat(MountTable.AtOrBelow(Layout.Containerd));
        RefuseMounts(MountTable.AtOrBelow(MountTable.RealPath(Layout.DataDir)).Except(ofPods));
        RefuseMounts(Link.Own is { } own ? MountTable.AtOrBelow(own) : []);
    }

    /// <summary>Stops the cluster, and kills its containers and workers.</summary>
    /// <returns>The lock of the data folder.</returns>
    public async Task<InstanceLock> KillAsync(CancellationToken stopping)
    {
        if (Platform.IsLinux && !Layout.IsIsolated)
        {
            new DnsStandby(Layout).Stop(); // or it would start for the containers that are about to end
        }

        if (InstanceLock.Holder(Layout) is > 0 and int holder)
        {
            await ServerProcess.StopAsync(holder, Layout, StopMax, time, TextWriter.Null);
        }

        InstanceLock locked = InstanceLock.Take(Layout);
        try
        {
            if (Platform.IsLinux && Layout.IsIsolated)
            {
                await new IsolatedNode(Layout, time).KillAsync(stopping);
            }
            else if (Platform.IsLinux && ClusterLayout.IsRoot)
            {
                new DnsStandby(Layout).Stop();
                await TrafficKeeper.StopAllAsync(Layout, time, stopping);
                Task server = NodeChoice.HasRealNode(Layout) ? NodeCleaner.StopContainersAsync(Layout, time, output, stopping)
                    : Task.CompletedTask;
                await Task.WhenAll(server, StopWorkersAsync(graceMax: null, stopping));
            }

            return locked;
        }
        catch
        {
            locked.Dispose();
            throw;
        }
    }

    /// <summary>Ends the workers' machines, and removes the nodes' network.</summary>
    /// <param name="graceMax">The value for <c>down --grace-max</c>; null kills the pods.</param>
    [SupportedOSPlatform("linux")]
    public async Task StopWorkersAsync(TimeSpan? graceMax, CancellationToken stopping)
    {
        NodeNetwork network = new(cluster);
        await Task.WhenAll(Worker.Of(cluster).Select(async worker =>
        {
            if (graceMax is { } grace && worker.Machine(time).ProcessId is not null
                && await worker.RunAsync(["down", $"--grace-max={GoDuration.Format(grace)}"], time) is (not 0, var said))
            {
                output.WriteLine(VisibleText.Line($"the pods of {worker.Name} get no grace period: {said}"));
            }

            await worker.Machine(time).KillAsync(stopping);
            await network.DetachAsync(worker.Number, stopping);
        }));
        await network.RemoveAsync(stopping);
    }

    public async Task DeleteAsync(ClusterCatalog catalog, CancellationToken stopping)
    {
        using (await KillAsync(stopping))
        {
            if (Platform.IsLinux && NodeChoice.HasRealNode(Layout) && !Layout.IsIsolated)
            {
                RefuseMounts(MountTable.AtOrBelow(MountTable.RealPath(Layout.DataDir)));
                CniRecords.DeleteResults(Layout);
                new PodCidrFiles(PodCidrFiles.DefaultFolder).Forget(Layout);
            }

            await new MergedContexts(Layout, NamedCluster.ContextOf(cluster.Name), time, output).RemoveAsync(stopping);
            if (KeptVolumes is { } kept)
            {
                output.WriteLine(VisibleText.Line($"the volumes in {kept} stay: nothing proves that only {cluster.Name} has used it"));
            }

            Link.DeleteOwn();
        }

        catalog.Remove(cluster.Name);
    }

    private static int Count(string folder) => !Directory.Exists(folder) ? 0
        : Directory.GetDirectories(folder).Count(static path => !VolumeRestore.IsWorkFolder(Path.GetFileName(path)));

    private void RefuseMounts(IEnumerable<string> mounts)
    {
        if (mounts.FirstOrDefault() is { } mount)
        {
            throw new UpException($"{mount} is a mount that {cluster.Name} has not made, so no data was changed", "unmount it first");
        }
    }
}
