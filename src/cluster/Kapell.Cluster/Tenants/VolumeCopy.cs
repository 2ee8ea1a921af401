using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Hosting.Decisions;
using Kapell.Kubelet.Trees;
using Kapell.Storage;

namespace Kapell.Cluster.Tenants;

/// <summary>Copies a node's local volumes into a claim that no node uses yet; see <see cref="CopyPod"/>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumeCopy(TimeProvider time, TextWriter output)
{
    /// <summary>Finds the volumes in a node pod's emptyDir.</summary>
    /// <param name="mountPoints">This container's mount points below the machine's root. One is a volume of its own pod.</param>
    public static string FolderOf(string podUid, IEnumerable<string> mountPoints)
    {
        const string Pods = "/pods/";
        string? data = mountPoints.Where(static point => point.Contains(Pods, StringComparison.Ordinal))
            .Select(static point => point[..point.LastIndexOf(Pods, StringComparison.Ordinal)])
            .Select(kubelet => $"{kubelet}{Pods}{podUid}/volumes/kubernetes.io~empty-dir/data").FirstOrDefault(Directory.Exists);
        if (data is null)
        {
            throw new UpException($"this machine has no emptyDir of the pod {podUid}", "save the node's volumes with kubectl cp");
        }

        return Path.Combine(data, "volumes");
    }

    /// <summary>Copies each volume, in place of what an earlier run has copied of it.</summary>
    /// <param name="mustBeWhole">True fails for a file that cannot be read, because the source will be deleted.</param>
    public void Run(string source, string target, bool mustBeWhole, CancellationToken stopping)
    {
        VolumeProgress progress = new(time, output.WriteLine);
        string[] volumes = Directory.Exists(source) ? Directory.GetFileSystemEntries(source) : [];
        foreach (string volume in volumes.Select(static path => Path.GetFileName(path)).Where(IsVolume))
        {
            try
            {
                FolderTree.Delete(Path.Combine(target, volume));
                using TreeBuilder builder = new(Path.Combine(target, VolumeRestore.Staging));
                IEnumerable<TreeEntry> entries = progress.Follow($"copying {volume}", TreeWalker.Read(source, volume), stopping);
                builder.Build(mustBeWhole ? entries.Select(RefuseOmission) : entries);
                builder.Commit(Path.Combine(target, volume));
                output.WriteLine(VisibleText.Line(
                    builder.Shortfall.Summary is { } reason ? $"warning: the copy of {volume} differs: {reason}" : $"copied {volume}"));
            }
            catch (Exception e) when (TreeArchive.IsFault(e))
            {
                throw new UpException($"the volume {volume} cannot be copied: {e.Message}", "if the node's claim is full, enlarge it");
            }
        }
    }

    private static bool IsVolume(string name) => name != "lost+found" && !VolumeRestore.IsWorkFolder(name);

    private static TreeEntry RefuseOmission(TreeEntry entry)
    {
        if (entry is Omission omission)
        {
            throw new IOException(omission.Reason);
        }

        return entry;
    }
}
