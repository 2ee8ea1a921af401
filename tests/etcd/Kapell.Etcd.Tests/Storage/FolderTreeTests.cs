using System.Diagnostics;
using Kapell.Storage;
using Xunit;

namespace Kapell.Etcd.Tests.Storage;

public sealed class FolderTreeTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell tree\\").FullName;

    public FolderTreeTests() => Assert.True(Run("mkdir -p tree/a/b user && echo mine >user/photo && touch tree/.hidden tree/a/b/file"));

    public void Dispose() => FolderTree.Delete(_folder);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Links_are_deleted_and_not_followed(bool portable)
    {
        Assert.True(Run("ln -s ../../user tree/a/link && ln -s nowhere tree/broken && mkfifo tree/pipe && ln -s user root"));
        Delete("tree", portable);
        Delete("root", portable);
        Delete("missing/too", portable);
        Assert.Equal([At("user"), At("user/photo")], Directory.GetFileSystemEntries(_folder, "*", SearchOption.AllDirectories).Order());
    }

    [Theory]
    [InlineData(true, "tree")]
    [InlineData(false, "tree")]
    [InlineData(true, "tree/a/b")]
    [InlineData(false, "tree/a/b")]
    public void A_bind_mount_of_the_same_file_system_is_not_entered(bool portable, string root)
    {
        Assert.SkipUnless(Run("ln -s . link && mount --bind user tree/a/b"), "needs the right to mount");
        try
        {
            IOException refusal = Assert.Throws<IOException>(() => Delete("link/" + root, portable));
            Assert.Contains("tree/a/b: it is a mount point", refusal.Message);
            Assert.True(File.Exists(At("user/photo")));
            Assert.Equal([MountTable.RealPath(At("tree/a/b"))], MountTable.AtOrBelow(At("link/" + root)));
            Assert.True(MountTable.IsMountPoint(At("link/tree/a/b")));
        }
        finally
        {
            Assert.True(Run("umount tree/a/b"));
        }
    }

    [Fact]
    public void A_tree_deeper_than_any_path_and_names_that_are_not_UTF8_are_deleted()
    {
        Assert.True(Run("""
            touch "tree/$(printf '\377')" && p=$(printf 'd/%.0s' $(seq 1000)) &&
            for i in 1 2 3 4 5; do mkdir -p "next/$p" && mv tree "next/$p" && mv next tree || exit; done
            """));
        FolderTree.Delete(At("tree"));
        Assert.False(Directory.Exists(At("tree")));
    }

    [Fact]
    public void Links_are_resolved_in_every_component()
    {
        Assert.True(Run("ln -s tree/a/b deep && ln -s deep/.. up && ln -s \"$PWD/up\" absolute && ln -s loop loop"));
        Assert.Equal(MountTable.RealPath(_folder) + "/tree/a/missing", MountTable.RealPath(At("absolute/missing")));
        Assert.Throws<IOException>(() => MountTable.RealPath(At("loop/a")));
    }

    private string At(string path) => Path.Combine(_folder, path);

    private void Delete(string path, bool portable) => (portable ? FolderTree.DeleteByPaths : (Action<string>)FolderTree.Delete)(At(path));

    private bool Run(string script)
    {
        using Process shell = Process.Start(new ProcessStartInfo("sh", ["-c", script]) { WorkingDirectory = _folder })!;
        shell.WaitForExit();
        return shell.ExitCode == 0;
    }
}
