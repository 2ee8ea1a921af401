using System.Diagnostics;
using System.Text;
using Kapell.Kubelet.Files;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests access to folders whose content a container controls.</summary>
public sealed class OpenFolderTests : IDisposable
{
    private readonly DirectoryInfo _outside = Directory.CreateTempSubdirectory("kapell-outside-");
    private readonly DirectoryInfo _volume = Directory.CreateTempSubdirectory("kapell-volume-");
    private readonly OpenFolder _open;

    public OpenFolderTests()
    {
        File.WriteAllText(Path.Combine(_outside.FullName, "secret"), "outside");
        _open = OpenFolder.Open(_volume.FullName);
    }

    [Fact]
    public async Task A_file_with_several_names_counts_once()
    {
        await File.WriteAllBytesAsync(In("a"), new byte[1 << 20], TestContext.Current.CancellationToken);
        (long, long) once = _open.Used();
        await TestKit.TestProcess.RunAsync("ln", [In("a"), In("b")]);
        Assert.Equal(once, _open.Used());
    }

    [Fact]
    public void Links_are_not_followed()
    {
        File.CreateSymbolicLink(In("file"), Path.Combine(_outside.FullName, "secret"));
        File.CreateSymbolicLink(In("folder"), _outside.FullName);
        Assert.Null(_open.Read("file", 100));
        Assert.Null(_open.Find("folder"));
        Assert.Throws<IOException>(() => _open.Write("file", "x"u8, UnixFileMode.UserRead));
        _open.Delete("folder");
        _open.Delete("file");
        Assert.Equal("outside", File.ReadAllText(Path.Combine(_outside.FullName, "secret")));
        Assert.Empty(_open.Names());
    }

    /// <summary>Reading a named pipe would block forever, and reading an endless file would exhaust memory.</summary>
    [Fact]
    public void Only_regular_files_are_read_and_only_up_to_a_limit()
    {
        using (Process pipe = Process.Start("mkfifo", In("pipe")))
        {
            pipe.WaitForExit();
        }

        using (FileStream file = File.Create(In("endless")))
        {
            file.SetLength(1L << 40);
        }

        File.WriteAllText(In("good"), "yes");
        Assert.Null(_open.Read("pipe", 100));
        Assert.Null(_open.Read("endless", 100));
        Assert.Null(_open.Read("missing", 100));
        Assert.Equal("yes", Encoding.UTF8.GetString(_open.Read("good", 100)!));
    }

    [Fact]
    public void Deeply_nested_folders_and_names_that_are_not_UTF8_can_be_deleted()
    {
        Directory.CreateDirectory(In("pod"));
        // Create a name that is not UTF-8, and folders nested too deeply to keep all of them open.
        using (Process shell = Process.Start(
            new ProcessStartInfo("/bin/sh",
                ["-c", "cd \"$1\" && touch \"$(printf 'a\\377b')\" && p=$(printf 'd/%.0s' $(seq 1 1500)) && mkdir -p $p", "sh",
                    In("pod")]))!)
        {
            shell.WaitForExit();
            Assert.Equal(0, shell.ExitCode);
        }

        _open.Delete("pod");
        Assert.Empty(_open.Names());
    }

    [Fact]
    public void Disk_usage_does_not_follow_links_out_of_the_folder()
    {
        File.WriteAllBytes(Path.Combine(_outside.FullName, "big"), new byte[1 << 20]);
        File.CreateSymbolicLink(In("link"), _outside.FullName);
        File.WriteAllBytes(In("own"), Encoding.ASCII.GetBytes(new string('x', 100_000)));
        Assert.InRange(_open.BytesUsed(), 100_000, 200_000);
    }

    public void Dispose()
    {
        _open.Dispose();
        _volume.Delete(recursive: true);
        _outside.Delete(recursive: true);
    }

    private string In(string name) => Path.Combine(_volume.FullName, name);
}
