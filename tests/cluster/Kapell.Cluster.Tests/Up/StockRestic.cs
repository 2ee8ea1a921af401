using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Runs restic itself on a server's repository. A failure of restic fails the test.</summary>
internal static class StockRestic
{
    public static Task<string> CheckAsync(ClusterLayout layout) => RunAsync(layout, "check", "--read-data");

    public static Task<string> RunAsync(ClusterLayout layout, params string[] arguments)
    {
        Programs.Require("restic");
        string phrase = BackupPhrase.Ensure(layout), folder = VolumeRepository.FolderOf(layout, phrase);
        return TestProcess.RunAsync("env", [$"RESTIC_PASSWORD={phrase}", "restic", "--no-cache", "--repo", folder, .. arguments]);
    }
}
