using Kapell.Cli.Up;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DownloadFolderTests
{
    [Fact]
    public void A_download_goes_to_the_other_disk_and_leaves_only_the_users_files_there()
    {
        using TestFolder folder = new();
        folder.Write("large/photo", "mine");
        string beside = folder.PathOf("volumes-1");

        using (new DownloadFolder(beside, folder.PathOf("large")))
        {
            File.WriteAllText(Path.Combine(beside, "pack"), "");
            Assert.Single(Directory.GetFiles(folder.PathOf("large"), "pack", SearchOption.AllDirectories));
        }

        Assert.False(Path.Exists(beside));
        Assert.Equal([folder.PathOf("large/photo")], Directory.GetFileSystemEntries(folder.PathOf("large")));
    }

    [Fact]
    public void A_download_deletes_its_interrupted_predecessor_but_not_that_of_another_restore()
    {
        using TestFolder folder = new();
        (string one, string other) = (folder.PathOf("one/volumes-1"), folder.PathOf("other/volumes-1"));
        folder.Write("one/backup", "");
        folder.Write("other/backup", "");
        using DownloadFolder interrupted = new(one, folder.PathOf("large"));
        using DownloadFolder running = new(other, folder.PathOf("large"));
        File.WriteAllText(Path.Combine(other, "pack"), "");
        File.Delete(one);

        new DownloadFolder(one, folder.PathOf("large")).Dispose();

        Assert.Single(Directory.GetDirectories(folder.PathOf("large")));
        Assert.True(File.Exists(Path.Combine(other, "pack")));
    }
}
