using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class BackupDownloadTests
{
    private const int Bytes = 65 << 20;

    [Fact]
    public async Task A_copy_that_the_disk_cannot_spare_is_refused_and_leaves_nothing()
    {
        using TestFolder folder = new();
        using (BackupDownload download = OnShortDisk(folder, elsewhere: null))
        {
            UpException refusal = await Assert.ThrowsAsync<UpException>(() => download.FetchAsync(withLog: false, default));
            Assert.Contains("cannot spare", refusal.Why, StringComparison.Ordinal);
            Assert.Contains("--download-dir", refusal.NextStep, StringComparison.Ordinal);
        }

        Assert.Empty(Directory.GetFileSystemEntries(folder.PathOf("data")));
    }

    [Fact]
    public async Task The_download_folder_takes_the_copy_itself()
    {
        using TestFolder folder = new();
        using (BackupDownload download = OnShortDisk(folder, folder.PathOf("large")))
        {
            Assert.Equal(Bytes, new FileInfo(await download.FetchAsync(withLog: false, default)).Length);
            Assert.Single(Directory.GetFiles(folder.PathOf("large"), "*.backup", SearchOption.AllDirectories));
        }

        Assert.Empty(Directory.GetFileSystemEntries(folder.PathOf("large")));
    }

    private static BackupDownload OnShortDisk(TestFolder folder, string? elsewhere) =>
        new("http://127.0.0.1/backups/one-1.backup", folder.PathOf("data"), elsewhere)
        {
            RoomIn = static _ => 0,
            SettingsOf = static _ => [],
            Open = static _ => new MemoryBucket(new() { ["one-1.backup"] = new byte[Bytes] }),
        };
}
