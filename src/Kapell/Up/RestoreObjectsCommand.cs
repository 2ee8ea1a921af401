using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;

namespace Kapell.Cli.Up;

/// <summary><c>kapell restore --only</c>: copies objects from a backup into the running cluster.</summary>
/// <param name="only">NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME.</param>
/// <param name="acceptDamage">See <see cref="ClusterBackup.AcceptDamage"/>.</param>
internal sealed class RestoreObjectsCommand(ClusterLayout layout, string only, bool isDryRun, Action<string>? acceptDamage,
    TimeProvider time, TextWriter output)
{
    public async Task<int> RunAsync(string source, DateTimeOffset? at)
    {
        string[] words = only.Split('/');
        if (words.Length > 3 || words.Any(static w => w.Length == 0))
        {
            throw new FlagException($"--only=\"{only}\": write NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME");
        }

        JsonNode server = await InviteCommand.RunningAsync(layout, CancellationToken.None);
        await AsideCluster.UseScratchAsync(layout, source, async (scratch, stopping) =>
        {
            string phrase = BackupSource.PhraseOn(layout);
            string file = BackupSource.Choose(await BackupSource.FetchAsync(source, scratch, at is not null, stopping), phrase, at,
                acceptDamage);
            VolumeProgress progress = new(time, Console.Error.WriteLine);
            VolumeRestore listed = new(scratch, progress) { IsWanted = static _ => false };
            await using AsideCluster aside = await AsideCluster.OpenAsync(
                Path.Combine(scratch, "cluster"), file, phrase, at, time, stopping, acceptDamage, volumes: listed);
            BackupSource.WarnOfGap(aside.Facts, at, output);
            RestoreReport report = new(output);
            BackupObjects backup = await BackupObjects.ReadAsync(aside.Client, words[0], words.ElementAtOrDefault(1) ?? "",
                words.ElementAtOrDefault(2) ?? "", report, stopping);

            // A server's ready file always has its port and its node's name.
            using KubeClient live = ClusterRequests.AsAdministrator(layout, (int)server["securePort"]!, time);
            using BackupVolumes files = new(layout.Volumes, file, phrase, listed.MayHold, progress, output);
            ClaimRestore claims = new(backup, live, files, new NodeVolumes(live, layout, time), server["nodeName"]!.ToString(), isDryRun);
            await new ObjectRestore(backup, live, claims, report, isDryRun).RunAsync(stopping);
            report.End(aside.Facts.Time, isDryRun);
        });
        return 0;
    }
}
