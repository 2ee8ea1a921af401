using Kapell.Client;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Backups;

/// <summary>Saves the cluster every six hours into the folder <c>backups</c> of each server, and keeps a week.</summary>
internal sealed class BackupKeeper(ClusterLayout layout, string server, int etcdPort, Func<string, Task> say, TimeProvider time)
{
    private const int KeptMin = 4; // also when the server was off for weeks
    private static readonly TimeSpan Every = TimeSpan.FromHours(6);
    private static readonly TimeSpan Kept = TimeSpan.FromDays(7);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMinutes(10);

    /// <summary>Each backup also holds the folders of this machine's local claims.</summary>
    public bool WithVolumes { get; init; }

    /// <summary>The newest first.</summary>
    public static IReadOnlyList<FileInfo> List(ClusterLayout layout) => !Directory.Exists(layout.Backups) ? []
        : [.. new DirectoryInfo(layout.Backups).GetFiles("*" + ClusterBackup.Ending).OrderByDescending(static f => f.Name,
            StringComparer.Ordinal)];

    /// <summary>Copies the newest backup into the bucket, if there is one.</summary>
    public static async Task CopyAsync(ClusterLayout layout, string server, TimeProvider time, CancellationToken stopping)
    {
        BackupCopies copies = new(layout, time);
        if (copies.Place is not null && List(layout) is [{ } newest, ..] all)
        {
            await copies.CopyAsync(newest, server, [.. all.Select(static f => f.Name)], stopping);
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await time.DelayAsync(LookEvery, stopping);
            IReadOnlyList<FileInfo> all = List(layout);
            if (all.Count > 0 && time.GetUtcNow() - all[0].LastWriteTimeUtc < Every)
            {
                continue;
            }

            try
            {
                Directory.CreateDirectory(layout.Backups);
                PrivateFile.SetMode(layout.Backups, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
                BackupFacts saved = await new ClusterBackup(layout, time).SaveAsync(
                    Path.Combine(layout.Backups, ClusterBackup.NameAt(time.GetUtcNow())), etcdPort, WithVolumes, stopping);
                if (saved.LeftOut.Length > 0)
                {
                    await say(saved.LeftOut);
                }

                foreach (FileInfo old in List(layout).Skip(KeptMin).Where(f => time.GetUtcNow() - f.LastWriteTimeUtc > Kept))
                {
                    old.Delete();
                }

                await CopyAsync(layout, server, time, stopping);
            }
            catch (Exception e) when (e is UpException or IOException or UnauthorizedAccessException or Grpc.Core.RpcException
                or HttpRequestException)
            {
                await say($"the cluster could not be saved, and it is tried again in {LookEvery.TotalMinutes:0} minutes: {e.Message}");
            }
        }
    }
}
