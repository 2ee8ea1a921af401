using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Volumes;

/// <summary>Applies the pod's fsGroup to a volume's files, and sets the owning user of single files.</summary>
/// <remarks>Kubernetes: pkg/volume/volume_linux.go SetVolumeOwnership</remarks>
/// <param name="writable">Whether the group may write.</param>
[SupportedOSPlatform("linux")]
internal sealed class FileOwner(IHostFiles files, int? group, bool writable)
{
    private const UnixFileMode Read = UnixFileMode.UserRead | UnixFileMode.GroupRead;
    private const UnixFileMode Write = UnixFileMode.UserWrite | UnixFileMode.GroupWrite;
    private const UnixFileMode Enter = UnixFileMode.UserExecute | UnixFileMode.GroupExecute;

    public void Take(OpenFolder folder)
    {
        if (group is { } gid)
        {
            files.ChangeOwner(folder.Handle, -1, gid);
            File.SetUnixFileMode(folder.Handle, File.GetUnixFileMode(folder.Handle) | Mask | Enter | UnixFileMode.SetGroup);
        }
    }

    /// <summary>Applies the fsGroup recursively to a volume and its existing content.</summary>
    /// <param name="folder">The volume.</param>
    /// <param name="policy">
    /// The pod's fsGroupChangePolicy: <c>OnRootMismatch</c> skips a volume whose root already has the right group and mode.
    /// </param>
    public void TakeAll(OpenFolder folder, string policy)
    {
        UnixFileMode wanted = Mask | Enter | UnixFileMode.SetGroup;
        if (group is not { } gid
            || (policy == "OnRootMismatch" && folder.Owner() is var (mode, owner) && owner == gid && (mode & wanted) == wanted))
        {
            return;
        }

        folder.Walk((entry, path, isFolder) =>
        {
            files.ChangeOwner(entry, -1, gid);
            if (path is not null)
            {
                File.SetUnixFileMode(path, File.GetUnixFileMode(path) | Mask | (isFolder ? Enter | UnixFileMode.SetGroup : 0));
            }
        });
        Take(folder); // Change the root last, so that OnRootMismatch repeats an interrupted change.
    }

    public void Take(SafeFileHandle file, int? user)
    {
        if (group is not null || user is not null)
        {
            files.ChangeOwner(file, user ?? -1, group ?? -1);
        }
    }

    /// <summary>Adds the fsGroup's permission bits to a file mode.</summary>
    public UnixFileMode ModeOf(UnixFileMode mode) => group is null ? mode : mode | Mask;

    private UnixFileMode Mask => writable ? Read | Write : Read;
}
