using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restoring;
using Kapell.Cluster.Servers;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary>Selects objects of a backup, and creates them in the running cluster.</summary>
/// <param name="claimsOf">Gives the finder of the data of a namespace's claims.</param>
internal delegate Task BackupCopier(
    KubeClient backup, KubeClient live, Func<BackupObjects, ClaimRestore> claimsOf, RestoreReport report, CancellationToken stopping);

/// <summary><c>kapell restore --only</c> and <c>--hosted</c>: copies objects from a backup into the running cluster.</summary>
/// <param name="acceptDamage">See <see cref="ClusterBackup.AcceptDamage"/>.</param>
internal sealed class RestoreObjectsCommand(ClusterLayout layout, bool isDryRun, Action<string>? acceptDamage,
    TimeProvider time, TextWriter output)
{
    /// <inheritdoc cref="ClaimRestore.AllowsEmpty"/>
    public bool AllowsEmpty { get; init; }

    /// <inheritdoc cref="ClaimRestore.AllowsEmptyHosted"/>
    public bool AllowsEmptyHosted { get; init; }

    /// <inheritdoc cref="ClaimRestore.AllowsMixed"/>
    public bool AllowsMixed { get; init; }

    /// <summary>True takes the backup's files although a node has kept newer ones.</summary>
    public bool PrefersBackup { get; init; }

    /// <inheritdoc cref="Node.Restoring.RestoreOptions.DownloadDir"/>
    public string? DownloadDir { get; init; }

    /// <param name="only">NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME.</param>
    public Task<int> RunAsync(string source, DateTimeOffset? at, string only)
    {
        string[] words = only.Split('/');
        if (words.Length > 3 || words.Any(static w => w.Length == 0))
        {
            throw new FlagException($"--only=\"{only}\": write NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME");
        }

        return RunAsync(source, at, null, async (saved, live, claimsOf, report, stopping) =>
        {
            BackupObjects backup = await BackupObjects.ReadAsync(saved, words[0], words.ElementAtOrDefault(1) ?? "",
                words.ElementAtOrDefault(2) ?? "", report, stopping);
            await new ObjectRestore(backup, live, claimsOf(backup), report, time, isDryRun).RunAsync(stopping);
        });
    }

    /// <param name="typedPhrase">Null takes <see cref="BackupSource.PhrasesOn"/>.</param>
    public async Task<int> RunAsync(string source, DateTimeOffset? at, string? typedPhrase, BackupCopier copy)
    {
        ReadyState server = RunningServer.Of(layout);
        await AsideCluster.UseScratchAsync(layout, source, async (scratch, stopping) =>
        {
            string[] phrases = typedPhrase is null ? BackupSource.PhrasesOn(layout) : [typedPhrase];
            using BackupDownload download = new(source, scratch, DownloadDir) { RoomIn = BackupDownload.RoomBesideNode };
            string fetched = await download.FetchAsync(withLog: at is not null, stopping);
            (string file, string phrase) = BackupSource.Choose(fetched, phrases, at, acceptDamage);
            await download.FetchRepositoryAsync(file, phrase, stopping);
            VolumeProgress progress = new(time, Console.Error.WriteLine);
            VolumeRestore listed = new(scratch, progress) { IsWanted = static _ => false, At = at };
            await using AsideCluster aside = await AsideCluster.OpenAsync(
                Path.Combine(scratch, "cluster"), file, phrase, at, time, stopping, acceptDamage, volumes: listed);
            BackupSource.WarnOfGap(aside.Facts, at, output);
            BackupSource.WarnOfLostKeys(aside.Facts, output);
            RestoreReport report = new(output) { Address = ClusterHints.Address };
            using KubeClient live = ClusterRequests.AsAdministrator(layout, server.SecurePort, time);
            using BackupVolumes files = new(layout.Volumes, file, phrase, listed.MayHold, progress, output)
            {
                FindUnmounted = () => Platform.IsLinux ? new DiskMark(layout).FindMissing() : null,
                IsShared = File.Exists(layout.NameFile),
                Earlier = new EarlierCopies(source, file, at, phrase, layout, time),
                Empty = listed.Empty,
                At = at,
            };
            ClaimRestore ClaimsOf(BackupObjects backup) =>
                new(backup, live, files, new NodeVolumes(live, layout, time), server.NodeName, time, isDryRun)
                {
                    AllowsEmpty = AllowsEmpty,
                    AllowsEmptyHosted = AllowsEmptyHosted,
                    AllowsMixed = AllowsMixed,
                    IsUndo = at is not null && !PrefersBackup,
                };
            await copy(aside.Client, live, ClaimsOf, report, stopping);
            report.End(aside.Facts.Time, isDryRun);
        });
        return 0;
    }
}
