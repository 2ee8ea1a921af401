using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Core.Volumes;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Volumes;

/// <summary>Sets up <c>local</c> volumes: a folder, a raw block device, or the file system on a device.</summary>
/// <remarks>Kubernetes: pkg/volume/local</remarks>
[SupportedOSPlatform("linux")]
internal sealed class LocalVolumes(KubeletOptions options, IHostFiles files, VolumeOwnership ownership)
{
    private const int BlockDevice = 0x6000; // S_IFBLK
    private const string ReplacedMark = "replaced-";
    private readonly VolumeTurns _turns = new();
    private readonly VolumesDisk _disk = new(options.LocalPathDir);

    /// <summary>Looks for a provisioned volume whose folder was deleted after the pod had mounted it.</summary>
    /// <returns>The volume's name; null if there is none.</returns>
    public static string? FindDeleted(KubeletOptions options, Pod pod)
    {
        static bool IsDeleted(string mount)
        {
            // The count of links spares reading the table of mounts, but some file systems always give 0.
            using SafeFileHandle root = FileCalls.OpenFolder("/");
            using SafeFileHandle open = FileCalls.OpenName(root, FileCalls.Name(mount));
            return !open.IsInvalid && FileCalls.StatusOf(open).Links == 0 && MountTable.ShowsDeletedFolder(mount);
        }

        string mounts = MountsOf(options, pod);
        return options.LocalPathDir.Length == 0 || !Directory.Exists(mounts) ? null
            : Path.GetFileName(Directory.EnumerateFileSystemEntries(mounts, "pvc-*").FirstOrDefault(IsDeleted));
    }

    /// <summary>Looks for a provisioned volume that has got another folder, which the pod's running containers do not see.</summary>
    /// <returns>The volume's name, until <see cref="ForgetReplaced"/>; null if there is none.</returns>
    public static string? FindReplaced(KubeletOptions options, Pod pod) =>
        ReplacedMarksOf(options, pod) is [var mark, ..] ? Path.GetFileName(mark)[ReplacedMark.Length..] : null;

    public static void ForgetReplaced(KubeletOptions options, Pod pod) => Array.ForEach(ReplacedMarksOf(options, pod), File.Delete);

    /// <returns>The path on the host of a hostPath volume.</returns>
    public string SetUpHostPath(JsonElement source) => HostPaths.Check(source, options.HostPathMap);

    /// <summary>The scheduler keeps pods away from a volume that moves, but a pod may name its node itself.</summary>
    /// <exception cref="VolumeException">What the pod would write here would be lost.</exception>
    public void RefuseIfMoving(KubeObject volume, bool hasStarted)
    {
        if (VolumeHold.HasOldCopyOn(volume, options.NodeName))
        {
            throw new VolumeException($"persistentvolume \"{volume.Name}\" has moved to {string.Join(", ", VolumeHold.NodesOf(volume))}");
        }

        if (!hasStarted && VolumeHold.Of(volume) is not null)
        {
            throw new VolumeException($"persistentvolume \"{volume.Name}\" is being moved or restored");
        }
    }

    /// <returns>The path of the folder or device on the host.</returns>
    public async Task<string> SetUpAsync(Pod pod, KubeObject volume, bool isReadOnly, CancellationToken cancellation)
    {
        if (LocalPathName.FolderOf(volume, options.LocalPathDir) is not null && _disk.WhyGone() is { } gone)
        {
            throw new VolumeException(gone);
        }

        JsonElement local = volume.Spec.Get("local");
        string path = LocalPathName.FolderOf(volume, options.LocalPathDir)
            ?? HostPathMapping.Resolve(options.HostPathMap, local.Text("path"));
        string? device = Native.FileType(path) == BlockDevice ? MountTable.RealPath(path) : null;
        if (volume.Spec.Text("volumeMode") == "Block")
        {
            return device ?? throw new VolumeException($"path \"{path}\" is no block device");
        }

        string inPod = Path.Combine(MountsOf(options, pod), volume.Name);
        if (device is not null)
        {
            // The kernel gives all mounts of a device one file system, so each pod has its own mount.
            path = inPod;
            await _turns.RunAsync(device, () => MountAsync(volume, device, path, isReadOnly, cancellation), cancellation);
        }
        else if (Directory.Exists(path) || TryUndelete(volume))
        {
            // The new mount hides that the folder was replaced. A file tells that to a restarted kubelet too.
            if (LocalPathName.FolderOf(volume, options.LocalPathDir) is not null && files.ShowsOtherFolder(path, inPod))
            {
                UnsyncedFile.Write(Path.Combine(options.PodDir(pod.Uid), ReplacedMark + volume.Name), []);
            }

            // Backup tools find the files in the pod's folder. Containers mount the original, and so also get the mounts inside it.
            files.BindFolder(path, inPod);
        }
        else if (LocalClaimOf(volume) is { } claim)
        {
            throw new VolumeException($"path \"{path}\" does not exist; it had the files of the claim {claim}")
            {
                Reason = LocalPathName.MissingReason,
            };
        }
        else
        {
            throw new VolumeException($"path \"{path}\" does not exist");
        }

        if (!isReadOnly && !HostPathMapping.Protects(options.HostPathMap, path))
        {
            ownership.Take(pod, volume.Name, path, volume);
        }

        return path;
    }

    private static string MountsOf(KubeletOptions options, Pod pod) =>
        Path.Combine(options.PodDir(pod.Uid), "volumes", "kubernetes.io~local-volume");

    private static string[] ReplacedMarksOf(KubeletOptions options, Pod pod) =>
        Directory.Exists(MountsOf(options, pod)) ? Directory.GetFiles(options.PodDir(pod.Uid), ReplacedMark + "*") : [];

    /// <returns>NAMESPACE/NAME; null if the volume is not the local-path provisioner's.</returns>
    private static string? LocalClaimOf(KubeObject volume) =>
        volume.Annotations.GetValueOrDefault(VolumeAnnotations.ProvisionedBy) == LocalPathName.Provisioner
            ? $"{volume.Spec.Get("claimRef").Text("namespace")}/{volume.Spec.Get("claimRef").Text("name")}" : null;

    /// <summary>After a restore of the cluster, a pod may come before the provisioner has taken the folder back.</summary>
    private bool TryUndelete(KubeObject volume) => LocalPathName.FolderOf(volume, options.LocalPathDir) is not null
        && WantedDeletion.Of(volume) is { } wanted && new DeletedVolumes(options.LocalPathDir).TryTakeBack(volume.Name, wanted);

    private async Task MountAsync(KubeObject volume, string device, string folder, bool isReadOnly, CancellationToken cancellation)
    {
        Directory.CreateDirectory(folder);
        if (MountTable.IsMountPoint(folder))
        {
            return;
        }

        string type = volume.Spec.Get("local").Text("fsType");
        string[] flags = [.. volume.Spec.Items("mountOptions").Select(static o => o.GetString() ?? "")];
        if (!isReadOnly && !flags.SelectMany(static f => f.Split(',')).Contains("ro"))
        {
            await files.FormatIfBlankAsync(device, type.Length > 0 ? type : "ext4");
        }

        await files.MountAsync(type.Length > 0 ? type : "auto", device, folder, flags, cancellation);
    }
}
