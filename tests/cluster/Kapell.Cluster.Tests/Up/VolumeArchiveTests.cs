using System.Diagnostics;
using System.Formats.Tar;
using System.Net.Sockets;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class VolumeArchiveTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-volumes-");

    public void Dispose() => Shell("rm -rf ./*; rmdir \"$PWD\""); // .NET cannot delete a file whose name is not UTF-8

    [Fact]
    public void A_database_folder_comes_back_with_owners_modes_and_links()
    {
        Shell("""
            mkdir -p from/pvc/pg/empty; cd from/pvc; echo 15 >pg/PG_VERSION; ln -s /etc pg/outside; ln -s PG_VERSION pg/version
            [ "$(id -u)" != 0 ] || chown -hR 105:1000 pg; chmod 700 pg; chmod 2775 pg/empty; chmod 600 pg/PG_VERSION
            """);
        const string Listing = "find . -mindepth 1 -printf '%p %y %m %U:%G %l\\n' | sort";
        string before = Shell("cd from; " + Listing);
        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.Bind(new UnixDomainSocketEndPoint(Path.Combine(_folder.FullName, "from/pvc/db.sock")));
        Shell("touch \"from/pvc/$(printf 'caf\\351')\"");

        using MemoryStream archive = new();
        using (TarWriter writer = new(archive, TarEntryFormat.Pax, leaveOpen: true))
        {
            Assert.Equal(["volumes/pvc/caf\uFFFD"], new VolumeArchive(Path.Combine(_folder.FullName, "from")).Write(writer));
        }

        archive.Position = 0;
        using (TreeBuilder restored = new(Path.Combine(_folder.FullName, "to/staging")))
        {
            restored.Build(VolumeArchive.Read(archive, "pvc", isFromKubelet: false));
            restored.Commit(Path.Combine(_folder.FullName, "to/pvc"));
        }

        Assert.Equal(before, Shell("cd to; " + Listing));
        Assert.Equal("15\nfrom\nto\n", Shell("cat to/pvc/pg/version; ls"));
    }

    [Theory]
    [InlineData("volumes/../escaped")]
    [InlineData("volumes/pvc/../../escaped")]
    [InlineData("volumes/pvc/link/escaped")]
    [InlineData("volumes/other")]
    public void An_entry_outside_the_volume_is_refused(string path)
    {
        using MemoryStream archive = new();
        using (TarWriter writer = new(archive, TarEntryFormat.Pax, leaveOpen: true))
        {
            writer.WriteEntry(new PaxTarEntry(TarEntryType.Directory, "volumes/pvc"));
            writer.WriteEntry(new PaxTarEntry(TarEntryType.SymbolicLink, "volumes/pvc/link") { LinkName = _folder.FullName });
            writer.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, path));
        }

        archive.Position = 0;
        using (TreeBuilder restored = new(Path.Combine(_folder.FullName, "staging")))
        {
            Assert.Throws<InvalidDataException>(() => restored.Build(VolumeArchive.Read(archive, "pvc", isFromKubelet: false)));
        }

        Assert.Empty(_folder.GetFileSystemInfos());
    }

    [Theory]
    [InlineData("abcdef", "abcd")]
    [InlineData("ab", "ab\0\0")]
    public void A_file_that_grew_or_shrank_has_the_length_of_its_header(string now, string read)
    {
        string path = Path.Combine(_folder.FullName, "file");
        File.WriteAllText(path, now);
        using SafeFileHandle file = File.OpenHandle(path);
        using StreamReader reader = new(new FixedLengthStream(file, 4));
        Assert.Equal(read, reader.ReadToEnd());
    }

    private string Shell(string script)
    {
        using Process shell = Process.Start(
            new ProcessStartInfo("sh", ["-ec", script]) { WorkingDirectory = _folder.FullName, RedirectStandardOutput = true })!;
        string output = shell.StandardOutput.ReadToEnd();
        shell.WaitForExit();
        Assert.Equal(0, shell.ExitCode);
        return output;
    }
}
