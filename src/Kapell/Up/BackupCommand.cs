using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Up;

/// <summary><c>kapell backup</c>: saves, lists and uploads the cluster's encrypted backups, and shows the recovery phrase.</summary>
internal static class BackupCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell backup save|list|copy-to|phrase",
            "Every server saves the cluster every six hours into DIR/backups, and keeps a week: store, CAs, encryption keys and "
                + "settings, and a log of the changes in between, all encrypted.\n" +
            "  save [FILE]   save it now, into a file of your choice\n  list          the backups of this server, and the copies\n"
                + "  copy-to URL   copy each backup of this server into a bucket of S3 or MinIO, https://HOST/BUCKET/FOLDER. The variables "
                + "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION hold the credentials; \"none\" stops the copying\n"
                + "  phrase        show the recovery phrase that decrypts all backups. Keep it apart from the machines");
        FlagValue<string> dataDir = flags.String("data-dir", ClusterLayout.ClusterDataDir, "The server's folder.");
        FlagValue<bool> volumes = flags.Bool("backup-volumes", false, "With save: include this machine's local-path volumes.");
        flags.Examples.Add("kapell backup save /mnt/usb/cluster.backup --backup-volumes");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        ClusterLayout layout = new(dataDir.Value);
        switch (flags.Arguments)
        {
            case ["save"] or ["save", _]:
                JsonNode facts = await InviteCommand.RunningAsync(layout, stopping);
                Directory.CreateDirectory(layout.Backups);
                string file = Path.GetFullPath(
                    flags.Arguments.Count > 1 ? flags.Arguments[1] : Path.Combine(layout.Backups, ClusterBackup.NameAt(time.GetUtcNow())));
                // A server's ready file always has etcdPort.
                BackupFacts saved = await new ClusterBackup(layout, time).SaveAsync(file, (int)facts["etcdPort"]!, volumes.Value, stopping);
                output.WriteLine($"{file}: revision {saved.Revision}, {new FileInfo(file).Length >> 10} "
                    + $"KiB{(volumes.Value ? ", with volumes" : "")}");
                output.Write(saved.LeftOut.Length > 0 ? saved.LeftOut + "\n" : "");
                if (flags.Arguments.Count == 1)
                {
                    await CopyAsync(layout, facts["nodeName"]!.ToString(), time, output, stopping);
                }

                output.Write(File.Exists(layout.PhraseShownFile) ? ""
                    : "Only the recovery phrase opens it\n  next: kapell backup phrase\n");
                return 0;
            case ["list"]:
                foreach (FileInfo backup in BackupKeeper.List(layout))
                {
                    output.WriteLine($"{backup.LastWriteTimeUtc:yyyy-MM-dd HH:mm}Z  {backup.Length >> 10,8} KiB  {backup.FullName}");
                    if (new FileInfo(backup.FullName + BackupLog.Ending) is { Exists: true } log)
                    {
                        output.WriteLine($"{"",-17}  {log.Length >> 10,8} KiB  log until {log.LastWriteTimeUtc:yyyy-MM-dd HH:mm:ss}Z");
                    }
                }

                await ListCopiesAsync(new BackupCopies(layout, time), output, stopping);
                return 0;
            case ["copy-to", "none"]:
                new BackupCopies(layout, time).End();
                return 0;
            case ["copy-to", _]:
                JsonNode server = await InviteCommand.RunningAsync(layout, stopping);
                if (!Uri.TryCreate(flags.Arguments[1], UriKind.Absolute, out Uri? place) || !S3Bucket.IsPlace(place))
                {
                    throw new FlagException($"\"{flags.Arguments[1]}\" is not the URL of a bucket: write it like " +
                        "https://HOST/BUCKET/FOLDER");
                }

                await new BackupCopies(layout, time).SetAsync(place, stopping);
                output.WriteLine($"every backup of this server is copied to {place}\n  next: the same on another server, for the time when "
                    + $"this one is lost");
                await CopyAsync(layout, server["nodeName"]!.ToString(), time, output, stopping);
                return 0;
            case ["phrase"]:
                return ShowPhrase(layout, output);
            default:
                throw new FlagException(
                    flags.Arguments.Count == 0 ? "say save, list, copy-to or phrase"
                        : $"unknown argument \"{string.Join(' ', flags.Arguments)}\"");
        }
    }

    private static async Task CopyAsync(ClusterLayout layout, string server, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        try
        {
            await BackupKeeper.CopyAsync(layout, server, time, stopping);
        }
        catch (Exception e) when (e is IOException or HttpRequestException)
        {
            output.WriteLine($"the backup was not copied to the bucket: {e.Message}\n" +
                "  next: kapell backup save tries again, or the server in ten minutes");
        }
    }

    private static async Task ListCopiesAsync(BackupCopies copies, TextWriter output, CancellationToken stopping)
    {
        if (copies.Place is not { } place)
        {
            return;
        }

        try
        {
            foreach ((string name, long bytes) in await copies.ListAsync(stopping))
            {
                output.WriteLine($"{"copy",-17}  {bytes >> 10,8} KiB  {place.ToString().TrimEnd('/')}/{name}");
            }
        }
        catch (Exception e) when (e is IOException or HttpRequestException)
        {
            output.WriteLine($"the copies at {place} cannot be listed: {e.Message}");
        }
    }

    /// <summary>Prints the recovery phrase, only on a terminal, so that it does not end up in logs.</summary>
    private static int ShowPhrase(ClusterLayout layout, TextWriter output)
    {
        if (!Directory.Exists(layout.Etcd))
        {
            throw new UpException($"{layout.DataDir} holds no server", "name its folder with --data-dir");
        }

        if (Console.IsOutputRedirected)
        {
            throw new UpException("the recovery phrase is shown on a terminal only", "run it in one, and write the phrase down");
        }

        output.WriteLine($"{BackupPhrase.Ensure(layout)}\n\nWith this phrase and one backup, kapell restore brings the cluster back on any "
            + $"machine. Keep it apart from the cluster's machines.");
        PrivateFile.WritePublic(layout.PhraseShownFile, []);
        return 0;
    }
}
