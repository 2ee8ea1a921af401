using System.Runtime.Versioning;
using System.Text.Json;
using Grpc.Core;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Kapell.Network.Firewalls;
using Kapell.Network.Proxy;
using Kapell.Network.VirtualIp;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// Removes everything of a cluster from this machine except its data: pods with their networks and mounts, containerd, the bridge, nftables
/// rules and cgroups. Also works after a crash.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class NodeCleaner
{
    /// <summary>Lets the pods end with their hooks and grace periods. <see cref="StopContainersAsync"/> kills what is left.</summary>
    public static async Task TerminatePodsAsync(ClusterLayout layout, TimeSpan graceMax, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        try
        {
            if ((HasPods(layout) || HasHalfEndedPods(layout)) && await new ContainerdRunner(layout, time).StartAgainAsync(stopping))
            {
                UnsyncedFile.Write(TerminationMark(layout), []);
                await GracefulStop.RunAsync(layout.ContainerdSocket, graceMax, time, output, stopping);
                File.Delete(TerminationMark(layout));
            }
        }
        catch (Exception e) when (e is UpException or RpcException or IOException)
        {
            output.WriteLine($"the pods get no grace period, because the container runtime fails: {e.Message}");
        }
    }

    /// <summary>
    /// True if <see cref="TerminatePodsAsync"/> was interrupted. A container may then have got its stop signal and still run, as
    /// PostgreSQL does, which refuses new clients until its last one has left. The kubelet would take it for healthy.
    /// </summary>
    public static bool HasHalfEndedPods(ClusterLayout layout) => File.Exists(TerminationMark(layout));

    /// <summary>
    /// The cluster of a data folder as it was started. The names of its sockets, devices and tables follow from the path as typed then,
    /// which may have had a symbolic link or a trailing slash.
    /// </summary>
    public static ClusterLayout AsStarted(ClusterLayout layout) =>
        Directory.Exists(layout.RunDir) || !Environment.IsPrivilegedProcess || !Directory.Exists(PodCidrFiles.DefaultFolder) ? layout
        : new PodCidrFiles(PodCidrFiles.DefaultFolder).Others(layout).Select(static o => o.Cluster)
            .Where(static c => Directory.Exists(c.RunDir))
            .FirstOrDefault(c => MountTable.RealPath(c.DataDir) == MountTable.RealPath(layout.DataDir), layout);

    /// <returns>How many pods were stopped.</returns>
    public static async Task<int> StopContainersAsync(ClusterLayout layout, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        await new KeptAddress(layout.RunDir).ReleaseAsync(except: null, stopping);
        int pods = await StopPodsAsync(layout, time, output, stopping);
        string[] namespaces = NetworkNamespaces(layout);
        await new ContainerdRunner(layout, time).StopAsync(stopping);
        int shims = await new Shims(layout).KillAsync(sandbox: "", time, stopping);
        await RemoveNetworkAsync(layout, output, stopping);
        MachinePaths.LinkOf(layout)?.Remove();
        await new ShutdownUnit(layout).RemoveAsync(stopping);
        bool last = !Directory.Exists(PodCidrFiles.DefaultFolder)
            || new PodCidrFiles(PodCidrFiles.DefaultFolder).Others(layout).All(o => InstanceLock.Holder(o.Cluster) is null);
        NodeCleanup.RemoveCgroups(layout.Kubelet, last);
        RemoveMounts(layout, namespaces);
        return Math.Max(pods, shims);
    }

    /// <summary>True if any containerd shim of the cluster is still running.</summary>
    public static bool HasPods(ClusterLayout layout) => new Shims(layout).List().Any();

    /// <summary>Deletes an nftables table in both IP families, where it exists.</summary>
    public static async Task DeleteTableAsync(string table, CancellationToken stopping)
    {
        foreach (string family in (string[])["ip", "ip6"])
        {
            await HostProcess.RunAsync("nft", ["delete", "table", family, table], stopping);
        }
    }

    /// <summary>Removes the network devices and nftables rules of a cluster without pods.</summary>
    public static async Task RemoveNetworkAsync(ClusterLayout layout, TextWriter output, CancellationToken stopping)
    {
        // Delete the unused bridge, because its route would shadow that of another cluster with the same CIDR.
        string[] devices = [layout.Bridge, layout.Tunnel, PodDevices.TunnelOf(layout.Tunnel, IpFamily.V6)];
        foreach (string device in devices.Where(HostFacts.HasInterface))
        {
            await HostProcess.RunAsync("ip", ["link", "delete", device], stopping);
        }

        if (HostProcess.Find("nft") is not null)
        {
            foreach (string table in (string[])[layout.NftTable, layout.PolicyTable, layout.RoutesTable])
            {
                await DeleteTableAsync(table, stopping);
            }

            try
            {
                await Firewall.CloseAsync(layout, stopping);
            }
            catch (RulesetException e)
            {
                output.WriteLine($"rules for this cluster's pods stay in another firewall: {e.Message}");
            }
        }
    }

    private static string TerminationMark(ClusterLayout layout) => Path.Combine(layout.RunDir, "terminating");

    /// <summary>Stops the pods through the CRI, which cleans up each pod's resources. Restarts containerd for that if needed.</summary>
    private static async Task<int> StopPodsAsync(ClusterLayout layout, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        if (!Directory.Exists(layout.RunDir))
        {
            return 0;
        }

        try
        {
            if (!await new ContainerdRunner(layout, time).StartAgainAsync(stopping))
            {
                return 0;
            }

            (int stopped, IReadOnlyList<string> failures) = await NodeCleanup.StopPodsAsync(layout.ContainerdSocket, time, stopping);
            foreach (string failure in failures)
            {
                output.WriteLine($"pod {failure}; its processes are killed without the runtime");
            }

            return stopped;
        }
        catch (Exception e) when (e is UpException or RpcException or IOException)
        {
            output.WriteLine($"the container runtime cannot stop the pods: {e.Message}\npods are ended without it");
            return 0;
        }
    }

    /// <summary>The paths of the pods' network namespaces, from their containers' OCI configs.</summary>
    private static string[] NetworkNamespaces(ClusterLayout layout)
    {
        if (!Directory.Exists(layout.RunDir))
        {
            return [];
        }

        HashSet<string> found = [];
        foreach (string settings in Directory.EnumerateFiles(layout.RunDir, "config.json",
            new EnumerationOptions { RecurseSubdirectories = true, MaxRecursionDepth = 4 }))
        {
            try
            {
                using JsonDocument json = JsonDocument.Parse(File.ReadAllBytes(settings));
                found.UnionWith(json.RootElement.Get("linux").Items("namespaces").Where(n => n.Text("type") == "network")
                    .Select(n => n.Text("path"))
                    .Where(p => Path.GetFileName(p).StartsWith("cni-", StringComparison.Ordinal)));
            }
            catch (Exception e) when (e is JsonException or IOException)
            {
                // The config was half written in a crash, so its pod had no network yet.
            }
        }

        return [.. found];
    }

    // Leftover mounts would stay until the next reboot, and prevent deleting the data folder.
    private static void RemoveMounts(ClusterLayout layout, string[] namespaces)
    {
        try
        {
            // A folder may itself be a mount point, or a link to another disk. That mount is the administrator's, and stays.
            foreach (string folder in ((string[])[layout.RunDir, layout.Kubelet, layout.Containerd]).Select(MountTable.RealPath))
            {
                foreach (string mount in MountTable.AtOrBelow(folder).Where(m => m != folder))
                {
                    NodeCleanup.Unmount(mount);
                }
            }

            NodeCleanup.Unshare(layout.Kubelet);
            foreach (string left in namespaces.Where(File.Exists))
            {
                NodeCleanup.Unmount(left);
                File.Delete(left);
            }

            FolderTree.Delete(layout.RunDir);
        }
        catch (IOException e)
        {
            throw new UpException($"the pods are stopped, but not all mounts are gone: {e.Message}",
                "run it again as root, and do not delete the data folder before it succeeds");
        }
    }
}
