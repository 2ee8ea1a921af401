using System.Runtime.Versioning;
using Grpc.Core;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Runtime;

namespace Kapell.Kubelet;

/// <summary>Stops the pods and removes the cgroups that kubelets left on this machine, when a node is torn down.</summary>
[SupportedOSPlatform("linux")]
[EditorBrowsable(EditorBrowsableState.Never)]
public static class NodeCleanup
{
    private const int AtOnceMax = 8;
    private static readonly TimeSpan StartsWithin = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Stops every pod sandbox of a runtime, with its network and mounts, and kills the containers that still run. The runtime keeps their
    /// records, so a later kubelet restarts the pods.
    /// </summary>
    /// <returns>The number of running pods that were stopped, and a message for each failure.</returns>
    public static async Task<(int Stopped, IReadOnlyList<string> Failures)> StopPodsAsync(string runtimeEndpoint, TimeProvider time,
        CancellationToken stopping)
    {
        using CriClient cri = CriClient.Open(runtimeEndpoint, time);
        ListPodSandboxResponse all = await ListAsync(cri, time, stopping);
        int stopped = 0;
        List<string> failures = [];
        await Parallel.ForEachAsync(all.Items, new ParallelOptions { MaxDegreeOfParallelism = AtOnceMax, CancellationToken = stopping },
            async (pod, cancellation) =>
        {
            try
            {
                // Stop sandboxes that are not ready too: their network may still be set up.
                await cri.Runtime.StopPodSandboxAsync(new StopPodSandboxRequest { PodSandboxId = pod.Id }, cancellationToken: cancellation);
                Interlocked.Add(ref stopped, pod.State == PodSandboxState.SandboxReady ? 1 : 0);
            }
            catch (RpcException e)
            {
                lock (failures)
                {
                    failures.Add($"{pod.Metadata.Namespace}/{pod.Metadata.Name}: {e.Status.Detail}");
                }
            }
        });
        return (stopped, failures);
    }

    /// <summary>Lists the sandboxes with retries, because a runtime that is starting opens its socket before it can answer.</summary>
    internal static async Task<ListPodSandboxResponse> ListAsync(CriClient cri, TimeProvider time, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            try
            {
                return await cri.Runtime.ListPodSandboxAsync(new ListPodSandboxRequest(), cancellationToken: stopping);
            }
            catch (RpcException) when (time.GetElapsedTime(began) < StartsWithin)
            {
                await time.DelayAsync(TimeSpan.FromMilliseconds(50), stopping);
            }
        }
    }

    /// <summary>Unmounts everything at and below a path.</summary>
    /// <exception cref="IOException">A mount cannot be removed.</exception>
    public static void Unmount(string path) => new HostFiles().UnmountAll(path);

    /// <summary>Removes the mount with which a kubelet has made its root folder shared. Any other mount on it stays.</summary>
    /// <exception cref="IOException">The mount cannot be removed.</exception>
    public static void Unshare(string kubeletFolder) => SharedFolder.Release(kubeletFolder);

    /// <summary>Removes the cgroups of the pods recorded in a kubelet's root folder.</summary>
    /// <param name="last">True if no other kubelet runs on this machine, so the empty parent cgroups are removed too.</param>
    public static void RemoveCgroups(string kubeletFolder, bool last)
    {
        ICgroups cgroups = CgroupPaths.Detect();
        string pods = Path.Combine(kubeletFolder, "pods");
        foreach (string pod in Directory.Exists(pods) ? Directory.GetDirectories(pods) : [])
        {
            foreach (string path in CgroupPaths.AllFor("", Path.GetFileName(pod)))
            {
                cgroups.Remove(path);
            }
        }

        if (last && !CgroupPaths.HasPods())
        {
            cgroups.Remove("/kubepods"); // has no effect while processes remain in the cgroup
        }
    }
}
