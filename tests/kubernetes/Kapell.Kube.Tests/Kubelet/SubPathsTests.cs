using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using Kapell.Kubelet;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Volumes;
using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class SubPathsTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-subpath-");
    private readonly Binds _binds = new();
    private readonly SubPaths _paths;

    public SubPathsTests()
    {
        Directory.CreateDirectory(In("outside/sub"));
        Directory.CreateDirectory(In("volume/real/inner"));
        File.WriteAllText(In("volume/real/file"), "");
        _paths = new SubPaths(_binds,
            new KubeletOptions { NodeName = "n1", RootDir = In("kubelet"), PodLogsDir = "", RuntimeEndpoint = "" });
    }

    [Theory]
    [InlineData("real/inner", "volume/real/inner")]
    [InlineData("real/file", "volume/real/file")]
    [InlineData("./real//inner/", "volume/real/inner")]
    [InlineData("link", "volume/real/inner")]
    [InlineData("real/up", "volume/real")]
    [InlineData("new/folder", "volume/new/folder")]
    public void A_path_inside_the_volume_is_mounted(string path, string expected)
    {
        File.CreateSymbolicLink(In("volume/link"), "real/inner");
        File.CreateSymbolicLink(In("volume/real/up"), "../real");
        Mount(path);
        Assert.Equal(In(expected), Assert.Single(_binds.Sources));
    }

    [Theory]
    [InlineData("/etc")]
    [InlineData("../outside")]
    [InlineData("absolute")]
    [InlineData("out")]
    [InlineData("loop/x")]
    [InlineData("absolute/sub")]
    public void A_path_that_escapes_the_volume_is_refused_without_exposing_a_host_path(string path)
    {
        File.CreateSymbolicLink(In("volume/absolute"), In("outside"));
        File.CreateSymbolicLink(In("volume/out"), "../outside");
        File.CreateSymbolicLink(In("volume/loop"), "loop");
        Assert.DoesNotContain(_folder.FullName, Assert.Throws<VolumeException>(() => Mount(path)).Message, StringComparison.Ordinal);
        Assert.Empty(_binds.Sources);
    }

    [Fact]
    public void A_created_folder_has_the_volumes_mode_with_its_sticky_bit()
    {
        File.SetUnixFileMode(In("volume"), (UnixFileMode)0x5FF | UnixFileMode.StickyBit); // 2777 and sticky
        Mount("fresh");
        Assert.Equal((UnixFileMode)0x5FF | UnixFileMode.StickyBit, File.GetUnixFileMode(In("volume/fresh")));
    }

    /// <summary>
    /// A time-of-check race: a container swaps a folder for a symlink to a host folder while the kubelet resolves the path.
    /// </summary>
    [Fact]
    public async Task Swapping_folders_and_links_never_escapes_the_volume()
    {
        const int RenameExchange = 2;
        using CancellationTokenSource stop = new();
        Directory.CreateDirectory(In("volume/swap/sub"));
        File.CreateSymbolicLink(In("volume/evil"), In("outside"));
        using OpenFolder volume = OpenFolder.Open(In("volume"));
        Task swapping = Task.Run(() =>
        {
            while (!stop.IsCancellationRequested)
            {
                Assert.Equal(0, Rename(volume.Handle, FileCalls.Name("swap"), volume.Handle, FileCalls.Name("evil"), RenameExchange));
            }
        });
        for (int i = 0; i < 3000 || _binds.Sources.IsEmpty; i++)
        {
            try
            {
                _paths.Mount("u1", "a", 0, "v", In("volume"), "swap/sub");
            }
            catch (Exception e) when (e is VolumeException or IOException)
            {
                // The mount failed in the middle of a swap, which is allowed.
            }
        }

        await stop.CancelAsync();
        await swapping;
        Assert.NotEmpty(_binds.Sources);
        Assert.All(_binds.Sources.Distinct(), s => Assert.StartsWith(In("volume/"), s, StringComparison.Ordinal));
        Assert.Equal(["sub"], Directory.GetFileSystemEntries(In("outside")).Select(Path.GetFileName));
        Assert.Empty(Directory.GetFileSystemEntries(In("outside/sub")));
    }

    public void Dispose() => _folder.Delete(recursive: true);

    private void Mount(string path) => _paths.Mount("u1", "a", 0, "v", In("volume"), path);

    private string In(string path) => Path.Combine(_folder.FullName, path);

    [DllImport("libc", EntryPoint = "renameat2")]
    private static extern int Rename(SafeFileHandle from, byte[] name, SafeFileHandle to, byte[] newName, int flags);

    private sealed class Binds : IHostFiles
    {
        public ConcurrentQueue<string> Sources { get; } = new();

        public void Bind(SafeFileHandle source, string target) => Sources.Enqueue(new FileInfo(FileCalls.PathOf(source)).LinkTarget!);

        public void MountMemory(string target, string options) => throw new NotSupportedException();

        public Task MountAsync(string type, string source, string target, IReadOnlyList<string> options, CancellationToken cancellation) =>
            throw new NotSupportedException();

        public Task FormatIfBlankAsync(string device, string type) => throw new NotSupportedException();

        public void UnmountAll(string path)
        {
            // The fake mounts nothing, so there is nothing to unmount.
        }

        public void ChangeOwner(SafeFileHandle file, int user, int group) => throw new NotSupportedException();
    }
}
