using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>The kubelet's file system operations that need root: mounts and ownership changes.</summary>
internal interface IHostFiles
{
    /// <summary>Mounts a tmpfs, unless the target is already a mount point.</summary>
    void MountMemory(string target, string options);

    /// <summary>Mounts a file system with the host's <c>mount</c> program, unless the target is already a mount point.</summary>
    /// <exception cref="IOException">The mount failed; the message includes the program's stderr.</exception>
    Task MountAsync(string type, string source, string target, IReadOnlyList<string> options, CancellationToken cancellation);

    /// <summary>Creates a file system on a device that begins with zeros, and has no signature of a RAID or the like.</summary>
    /// <exception cref="IOException">The device cannot be examined or has unknown data, or mkfs failed.</exception>
    Task FormatIfBlankAsync(string device, string type);

    /// <summary>Bind-mounts an open file or directory at the target.</summary>
    void Bind(SafeFileHandle source, string target);

    /// <summary>Creates the target, and bind-mounts a folder there unless it shows that folder already.</summary>
    void BindFolder(string source, string target)
    {
        // Only tools on a real machine read the target.
    }

    /// <summary>True if an earlier <see cref="BindFolder"/> has mounted another folder than the source at the target.</summary>
    bool ShowsOtherFolder(string source, string target) => false;

    /// <summary>Unmounts everything at and below the path.</summary>
    /// <exception cref="IOException">A mount cannot be removed.</exception>
    void UnmountAll(string path);

    /// <param name="user">The new owner; -1 keeps the current one. The same applies to the group.</param>
    void ChangeOwner(SafeFileHandle file, int user, int group);
}
