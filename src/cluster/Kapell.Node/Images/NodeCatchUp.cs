using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>Applies the imports, pushes and resets that a stopped node has missed, before its kubelet starts.</summary>
internal static class NodeCatchUp
{
    /// <summary>Makes the node's next start drop its containers and their emptyDir volumes.</summary>
    public static void ForgetPods(ClusterLayout layout) => DurableFile.Write(MarkerOf(layout), []);

    /// <param name="report">Is told of images that cannot be loaded, which do not stop the start.</param>
    [SupportedOSPlatform("linux")]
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

        await LoadImagesAsync(node, archives, pushed, report, stopping);
    }

    /// <param name="report">Is told of images that cannot be loaded.</param>
    [SupportedOSPlatform("linux")]
    public static async Task LoadImagesAsync(NodeRuntime node, ImageStore archives, PushedImages pushed, Action<string> report,
        CancellationToken stopping)
    {
        try
        {
            RuntimeImage[] present = await node.ListAsync(stopping);
            await Task.WhenAll(Missed(present, archives, pushed).Select(name => node.PullAsync(name, stopping)));
        }
        catch (UpException e)
        {
            report(e.Why);
        }
    }

    /// <summary>
    /// The tags whose last import or push a node lacks. An archive that was only copied into the folder replaces nothing, because it may be
    /// older than the node's image.
    /// </summary>
    public static IEnumerable<string> Missed(RuntimeImage[] present, ImageStore archives, PushedImages pushed)
    {
        foreach (string name in archives.References.Union(pushed.References))
        {
            ImportRecord[] records = archives.RecordsOf(name);
            string? ofPush = archives.IsSharedLatest(name) ? null : pushed.DigestOf(name);
            string? ofImport = records.Length > 0 ? archives.DigestOf(name) : null;
            if ((ofPush ?? ofImport) is not { } digest)
            {
                continue;
            }

            RuntimeImage? loaded = present.FirstOrDefault(image => image.Tags.Contains(name));
            bool isMissed = loaded is null ? records.Any(static r => r.IsForAllNodes) : !loaded.Digests.Contains(digest);
            if (isMissed)
            {
                yield return name;
            }
        }
    }

    private static string MarkerOf(ClusterLayout layout) => Path.Combine(layout.DataDir, "forget-pods");
}
