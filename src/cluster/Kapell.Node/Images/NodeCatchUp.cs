using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>Applies the imports, pushes and resets that a stopped node has missed, before its kubelet starts.</summary>
[SupportedOSPlatform("linux")]
internal static class NodeCatchUp
{
    /// <summary>Makes the node's next start drop its containers and their emptyDir volumes.</summary>
    public static void ForgetPods(ClusterLayout layout) => DurableFile.Write(MarkerOf(layout), []);

    /// <param name="report">Is told of images that cannot be loaded, which do not stop the start.</param>
    public static async Task RunAsync(ClusterLayout layout, NodeRuntime node, ImageStore archives, PushedImages pushed,
        Action<string> report, CancellationToken stopping)
    {
        if (File.Exists(MarkerOf(layout)))
        {
            await node.RemovePodsAsync(stopping);
            FolderTree.Delete(Path.Combine(layout.Kubelet, "pods"));
            FolderTree.Delete(Path.Combine(layout.Kubelet, "pod-logs"));
            File.Delete(MarkerOf(layout));
            DurableFile.SyncName(MarkerOf(layout));
        }

        try
        {
            RuntimeImage[] present = await node.ListAsync(stopping);
            IEnumerable<string> outdated =
                from name in present.SelectMany(static i => i.Tags).Union(new ImageStore(layout.OwnImages, report).References)
                let digest = pushed.DigestOf(name) ?? archives.DigestOf(name)
                where digest is not null && !present.Any(i => i.Tags.Contains(name) && i.Digests.Contains(digest))
                select name;
            await Task.WhenAll(outdated.Select(name => node.PullAsync(name, stopping)));
        }
        catch (UpException e)
        {
            report(e.Why);
        }
    }

    private static string MarkerOf(ClusterLayout layout) => Path.Combine(layout.DataDir, "forget-pods");
}
