using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>Mounts file systems and changes file ownership on the real host.</summary>
[SupportedOSPlatform("linux")]
internal sealed partial class HostFiles : IHostFiles
{
    private const int BindFlag = 4096;
    private const int PrivateFlag = 1 << 18;
    private const int Detach = 2;
    private const int NoFollow = 8;

    public void MountMemory(string target, string options)
    {
        // noswap keeps Secrets off the swap device. Kernels before 6.4 refuse the option, and so does a user namespace.
        if (!MountTable.IsMountPoint(target) && Mount("tmpfs", target, "tmpfs", 0, options + ",noswap") != 0
            && Mount("tmpfs", target, "tmpfs", 0, options) != 0)
        {
            throw FileCalls.Error($"mounting a tmpfs on {target}");
        }
    }

    public async Task MountAsync(string type, string source, string target, IReadOnlyList<string> options, CancellationToken cancellation)
    {
        if (MountTable.IsMountPoint(target))
        {
            return;
        }

        string[] arguments = ["-t", type, .. options.Count > 0 ? (string[])["-o", string.Join(',', options)] : [], "--", source, target];
        if (await RunAsync("mount", arguments, cancellation) is { ExitCode: not 0 } failed)
        {
            throw new IOException($"mount of {source} failed with {failed.ExitCode}: {failed.Error.Trim()}");
        }
    }

    public async Task FormatIfBlankAsync(string device, string type)
    {
        const int NothingFound = 2, SignatureBytes = 1 << 20;
        ProcessResult probe = await RunAsync("blkid", ["--probe", "--no-part-details", device], CancellationToken.None);
        if (probe.ExitCode == 0)
        {
            return;
        }

        if (probe.ExitCode != NothingFound || probe.Error.Length > 0)
        {
            throw new IOException($"cannot tell whether {device} is blank: blkid failed with {probe.ExitCode}: {probe.Error.Trim()}");
        }

        // blkid also finds nothing after a read error, in a damaged file system, and in a database's raw data.
        byte[] start = new byte[SignatureBytes];
        await using (FileStream content = File.OpenRead(device))
        {
            await content.ReadExactlyAsync(start);
        }

        if (start.AsSpan().ContainsAnyExcept((byte)0))
        {
            throw new IOException($"{device} has data, but no known file system; if nobody needs that data, run mkfs.{type} on it");
        }

        // mkfs is never interrupted, because half a file system is neither blank nor usable.
        string[] arguments = !type.All(char.IsAsciiLetterOrDigit) ? throw new IOException($"fsType \"{type}\" is no file system")
            : type is "ext3" or "ext4" ? ["-m0", device] : [device];
        if (await RunAsync("mkfs." + type, arguments, CancellationToken.None) is { ExitCode: not 0 } failed)
        {
            throw new IOException($"mkfs.{type} of {device} failed with {failed.ExitCode}: {failed.Error.Trim()}");
        }
    }

    public void Bind(SafeFileHandle source, string target) => MountWith(BindFlag, FileCalls.PathOf(source), target);

    public void BindFolder(string source, string target)
    {
        Directory.CreateDirectory(target);
        if (IdentityOf(source) != IdentityOf(target))
        {
            UnmountAll(target); // a restore may have replaced the folder
            MountWith(BindFlag, source, target);

            // A shared mount would receive later mounts inside the source, and unmount their originals when the pod ends.
            MountWith(PrivateFlag, "none", target);
        }
    }

    public bool ShowsOtherFolder(string source, string target) =>
        Directory.Exists(target) && IdentityOf(source) != IdentityOf(target) && MountTable.IsMountPoint(target);

    /// <summary>Calls mount(2) without a file system type.</summary>
    public static void MountWith(int flags, string source, string target)
    {
        if (Mount(source, target, "", (nuint)flags, "") != 0)
        {
            throw FileCalls.Error($"mounting on {target}");
        }
    }

    public void UnmountAll(string path)
    {
        // Unmount the deepest first. Mounts can be stacked on one path, so repeat until none is left.
        IReadOnlyList<string> left = MountTable.AtOrBelow(path);
        while (left.Count > 0)
        {
            foreach (string mount in left)
            {
                _ = Unmount(mount, Detach | NoFollow);
            }

            int before = left.Count;
            left = MountTable.AtOrBelow(path);
            if (left.Count >= before)
            {
                throw new IOException($"cannot unmount {left[0]}");
            }
        }
    }

    public void ChangeOwner(SafeFileHandle file, int user, int group) => FileCalls.ChangeOwner(file, user, group);

    private static FileIdentity IdentityOf(string folder)
    {
        // O_PATH needs no right to read, which root lacks in an NFS export with root_squash.
        using SafeFileHandle root = FileCalls.OpenFolder("/");
        using SafeFileHandle open = FileCalls.OpenName(root, FileCalls.Name(MountTable.RealPath(folder)));
        if (open.IsInvalid)
        {
            throw FileCalls.Error($"opening {folder}");
        }

        return FileCalls.StatusOf(open).Identity;
    }

    private static async Task<ProcessResult> RunAsync(string name, string[] arguments, CancellationToken cancellation)
    {
        try
        {
            using Process process = ChildProcess.Start(name, arguments);
            return await ChildProcess.FinishAsync(process, "", TimeSpan.FromMinutes(2), cancellation);
        }
        catch (Exception e) when (e is Win32Exception or TimeoutException)
        {
            throw new IOException($"cannot run {name}: {e.Message}");
        }
    }

    [LibraryImport("libc", EntryPoint = "mount", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Mount(string source, string target, string type, nuint flags, string data);

    [LibraryImport("libc", EntryPoint = "umount2", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Unmount(string target, int flags);
}
