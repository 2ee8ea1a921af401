using System.Diagnostics;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Real mounts in a folder that is reached through a symbolic link.</summary>
public sealed class HostFilesTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-mounts").FullName;
    private readonly HostFiles _files = new();

    public HostFilesTests()
    {
        Directory.CreateDirectory(Path.Combine(_folder, "disk/pod/mount"));
        Directory.CreateSymbolicLink(Path.Combine(_folder, "link"), "disk");
    }

    private string Pod => Path.Combine(_folder, "link/pod");

    public void Dispose()
    {
        _files.UnmountAll(_folder);
        FolderTree.Delete(_folder);
    }

    [Fact]
    public async Task Only_a_readable_disk_without_a_signature_is_formatted()
    {
        Assert.SkipUnless(CanMount("rw"), "needs the right to mount");
        string disk = Path.Combine(_folder, "image");
        await Assert.ThrowsAnyAsync<IOException>(() => _files.FormatIfBlankAsync(disk, "ext4"));
        byte[] blank = new byte[4 << 20], partitioned = [.. blank];
        (partitioned[450], partitioned[454], partitioned[458], partitioned[510], partitioned[511]) = (0x83, 8, 64, 0x55, 0xAA);
        async Task<byte[]> FormattedAsync(byte[] content)
        {
            File.WriteAllBytes(disk, content);
            await _files.FormatIfBlankAsync(disk, "ext4");
            return File.ReadAllBytes(disk);
        }

        byte[] formatted = await FormattedAsync(blank);
        Assert.Equal(0xEF53, BitConverter.ToUInt16(formatted, 1080)); // the magic number of ext4
        Assert.True((await FormattedAsync(formatted)).SequenceEqual(formatted), "a file system stays");
        Assert.True((await FormattedAsync(partitioned)).SequenceEqual(partitioned), "a partition table stays");
        formatted[1080] = 0;
        Assert.Contains("has data", (await Assert.ThrowsAsync<IOException>(() => FormattedAsync(formatted))).Message);
    }

    [Fact]
    public void A_pods_folder_is_unmounted_and_deleted_without_the_files_of_its_subPath()
    {
        Assert.SkipUnless(CanMount("rw"), "needs the right to mount");
        string photo = Path.Combine(Directory.CreateDirectory(Path.Combine(_folder, "photos")).FullName, "one.jpg");
        File.WriteAllText(photo, "mine");
        using (OpenFolder photos = OpenFolder.Open(Path.GetDirectoryName(photo)!))
        {
            _files.Bind(photos.Handle, Pod + "/mount");
        }

        using OpenFolder pods = OpenFolder.Open(Path.GetDirectoryName(Pod)!);
        Assert.Throws<IOException>(() => pods.Delete("pod"));
        _files.UnmountAll(Pod);
        pods.Delete("pod");
        Assert.Equal((false, true), (Directory.Exists(Pod), File.Exists(photo)));
    }

    [Fact]
    public void The_memory_of_Secrets_is_mounted_once_and_never_swapped()
    {
        Assert.SkipUnless(CanMount("noswap"), "needs the right to mount, and Linux 6.4");
        _files.MountMemory(Pod, "mode=0750");
        _files.MountMemory(Pod, "mode=0750");
        Assert.Contains("noswap", Assert.Single(File.ReadLines("/proc/self/mounts"), m => m.Contains(_folder, StringComparison.Ordinal)));
    }

    private bool CanMount(string option)
    {
        using Process shell = Process.Start("sh", ["-c", $"mount -t tmpfs -o {option} tmpfs \"$0\" 2>/dev/null && umount \"$0\"", Pod]);
        shell.WaitForExit();
        return shell.ExitCode == 0;
    }
}
