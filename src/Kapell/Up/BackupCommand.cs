using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Node.Status;
using Kapell.S3;
using Kapell.Storage.Backups;

namespace Kapell.Cli.Up;

/// <summary><c>kapell backup</c>: saves, lists, verifies and uploads the cluster's backups, and shows the recovery phrase.</summary>
internal static class BackupCommand
{
    private const int LockDaysMax = 36_500;

    private static readonly (string Verb, string Flags)[] Forms =
    [
        ("save", "backup-volumes"), ("list", "output"), ("verify", DownloadFolder.Flag), ("copy-to", "lock-days lock-mode"), ("phrase", ""),
    ];

    public static IReadOnlyList<string> Verbs { get; } = [.. Forms.Select(static f => f.Verb)];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell backup save|list|verify|copy-to|phrase",
            "By default, every server saves the cluster every six hours into DIR/backups, and keeps a week: store, CAs, keys and "
                + "settings, and a log of the changes in between, all encrypted.\n"
                + "  save [FILE]     save it now, into a file of your choice\n"
                + "  list            the backups of this server, and the copies\n"
                + "  verify [FILE]   restore the newest backup, or FILE, into a scratch folder and compare it with the store\n"
                + "  copy-to URL     copy each backup of this server into a bucket of S3 or MinIO; \"none\" stops the copying\n"
                + "  phrase          show the recovery phrase that decrypts all backups. Keep it apart from the machines\n"
                + "A bucket is https://HOST/BUCKET/FOLDER, or https://BUCKET.HOST/FOLDER at Amazon or with "
                + $"{S3Settings.AddressingVariable}=virtual. The variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN and "
                + $"AWS_REGION hold the credentials. {S3Settings.RoleVariable}=web-identity, container or instance uses a role instead, "
                + "with the variables that AWS defines for it.");
        ClusterFlags dataDir = new(flags, "The server's folder.");
        FlagValue<bool> volumes = flags.Bool("backup-volumes", false,
            "With save: include the local-path volumes of all nodes. Without the flag, the server's setting of that name counts.");
        FlagValue<int> lockDays = flags.Int("lock-days", 0, "With copy-to: protect each copy with S3 Object Lock for this many days.");
        FlagValue<string> lockMode = flags.Choice("lock-mode", "governance", ["governance", "compliance"],
            "With --lock-days: in the mode compliance, not even the account's owner can delete a locked copy.");
        FlagValue<string> downloads = flags.String(DownloadFolder.Flag, "",
            "With verify of a backup in a bucket: a folder with room for it and all copies of volumes; empty: the data folder.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell backup save /mnt/usb/cluster.backup --backup-volumes");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(VerbHelp.Of(flags, Forms));
            return 0;
        }

        if ((flags.WasSet("lock-days") || flags.WasSet("lock-mode"))
            && !(flags.Arguments is ["copy-to", not "none"] && lockDays.Value is > 0 and <= LockDaysMax))
        {
            throw new FlagException($"Object Lock needs copy-to URL, and --lock-days from 1 to {LockDaysMax}");
        }

        string? downloadDir = downloads.Value.Length > 0 ? downloads.Value : null;
        if (downloadDir is not null && !(flags.Arguments is ["verify", string copy] && BackupSource.UrlOf(copy) is not null))
        {
            throw new FlagException($"--{DownloadFolder.Flag} is for verify with a backup in a bucket");
        }

        format.RefuseUnless(flags.Arguments is ["list"], "kapell backup list");
        ClusterLayout layout = dataDir.Layout();
        await NodeOwner.BecomeAsync(layout, time);
        if (flags.Arguments is ["save" or "copy-to" or "verify", ..])
        {
            ClusterFlags.Announce(layout);
        }

        BackupCopies copies = new(layout, time, BackupSource.OpenBucket);
        switch (flags.Arguments)
        {
            case ["save"] or ["save", _]:
                bool? askedForVolumes = flags.WasSet("backup-volumes") ? volumes.Value : null;
                await SaveAsync(layout, flags.Arguments.ElementAtOrDefault(1), askedForVolumes, copies, time, output, stopping);
                return 0;
            case ["list"]:
                await ListAsync(layout, copies, format, output, stopping);
                return 0;
            case ["verify"] or ["verify", _]:
                await new BackupVerification(layout, time, output).RunAsync(flags.Arguments.ElementAtOrDefault(1), downloadDir);
                return 0;
            case ["copy-to", "none"]:
                copies.End();
                return 0;
            case ["copy-to", string url]:
                ReadyState server = RunningServer.Of(layout);
                MachineCheck.RefuseRootInUsersFolder(layout);
                Dictionary<string, string> settings = BackupSource.SettingsOf(BackupSource.UrlOf(url)
                    ?? throw new FlagException($"\"{url}\" is not the URL of a bucket: write it like https://HOST/BUCKET/FOLDER"));
                if (lockDays.Value > 0)
                {
                    (settings[S3Settings.LockDays], settings[S3Settings.LockMode]) = ($"{lockDays.Value}", lockMode.Value);
                }

                bool tookRepository = copies.TakesRepository;
                await copies.SetAsync(settings, stopping);
                if (tookRepository && !copies.TakesRepository && VolumeRepository.HasVolumes(layout, time))
                {
                    // A bucket with Object Lock gets no repository, so it needs a whole backup.
                    await SaveAsync(layout, named: null, askedForVolumes: true, copies, time, output, stopping);
                }

                await copies.CopyNewestAsync(server.NodeName, stopping);
                output.WriteLine($"every backup of this server is copied to {url}"
                    + (settings.ContainsKey(S3Settings.SessionToken) ? ", until the session token expires" : "")
                    + (layout.IsIsolated && copies.Place is { IsLoopback: true } ? ", once you have restarted the cluster" : "")
                    + "\n  next: the same on another server, for the time when this one is lost");
                return 0;
            case ["phrase"]:
                return ShowPhrase(layout, output);
            default:
                throw new FlagException(
                    flags.Arguments.Count == 0 ? "say save, list, verify, copy-to or phrase"
                        : $"unknown argument \"{string.Join(' ', flags.Arguments)}\"");
        }
    }

    /// <param name="named">The file that the user chose; null to add a backup to the server's own, and to copy it.</param>
    private static async Task SaveAsync(ClusterLayout layout, string? named, bool? askedForVolumes, BackupCopies copies, TimeProvider time,
        TextWriter output, CancellationToken stopping)
    {
        ReadyState server = RunningServer.Of(layout);
        bool withVolumes = askedForVolumes ?? server.BackupVolumes;
        if (named is null || Path.GetDirectoryName(Path.GetFullPath(named)) == layout.Backups)
        {
            MachineCheck.RefuseRootInUsersFolder(layout);
            BackupSettings.EnsureFolder(layout);
        }

        using KubeClient client = ClusterRequests.AsAdministrator(layout, server.SecurePort, time);
        string NextName() => Path.Combine(layout.Backups, ClusterBackup.NameAt(time.GetUtcNow()));
        if (named is null && File.Exists(NextName()))
        {
            await time.DelayAsync(TimeSpan.FromSeconds(1), stopping); // The backup of this second may have volumes that this one lacks.
        }

        string file = Path.GetFullPath(named ?? NextName());

        // The server takes this backup for its next periodic one, so it needs the same claims.
        using KubeClient hasty = new(client.Config with { Timeout = TimeSpan.FromSeconds(10) }, time);
        bool needsPeriod = named is null && askedForVolumes is null && !withVolumes && await BackupKeeper.HasPeriodsAsync(hasty, stopping);
        withVolumes |= needsPeriod;

        // A survivor's store is worth saving before a recovery, but not under a name that dates it as current.
        ClusterBackup backup = new(layout, time)
        {
            StaleTime = named is null ? null : () => BackupKeeper.LastConfirmed(layout, time),
            Cluster = (client, server.NodeName),
            Progress = Console.Error.WriteLine,
            SharesVolumes = named is null,
            NeedsPeriod = needsPeriod,
            Parts = DataPart.InBackups,
        };
        BackupFacts saved = await backup.SaveAsync(file, server.EtcdPort, withVolumes, stopping);
        output.WriteLine($"{file}: revision {saved.Revision}, {new FileInfo(file).Length >> 10} KiB"
            + (withVolumes ? ", with volumes" : ""));
        if (saved.Repository is { } repository)
        {
            output.WriteLine($"its volumes are in {repository}; kapell backup save FILE makes one whole file");
        }

        foreach (DataPart part in saved.Parts.Except(saved.LackedParts))
        {
            bool isBeside = named is null && part.Saving == Saving.Shared;
            output.WriteLine($"with {part.Content}"
                + (isBeside ? $", in {VolumeRepository.FolderOf(layout, BackupPhrase.Ensure(layout))}" : ""));
        }

        output.Write(saved.LeftOut.Length > 0 ? saved.LeftOut + "\n" : "");
        BackupSource.WarnOfLostKeys(saved, output);
        output.Write(File.Exists(layout.PhraseShownFile) ? ""
            : ClusterHints.Address("Only the recovery phrase opens it\n  next: kapell backup phrase\n"));
        if (saved.IsStale)
        {
            throw new UpException($"the backup is saved, but may be stale: this server has no quorum. It is dated "
                + $"{saved.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z, when the server last knew that it was current",
                "kapell status shows the servers; save on one that has a quorum");
        }

        await NameUncoveredClaimsAsync(client, withVolumes, needsPeriod, output, stopping);
        foreach (string folder in DataPart.UnknownIn(layout))
        {
            output.WriteLine(VisibleText.Line($"left out: the unknown folder {Path.Combine(layout.DataDir, folder)}"));
        }

        if (named is null)
        {
            await copies.CopyNewestAsync(server.NodeName, stopping);
        }

        if (saved.LacksClaims)
        {
            throw new UpException("the backup is saved, but lacks the files of the claims above",
                "mend what each line names, or delete the claims and volumes of removed nodes; then save again");
        }
    }

    private static async Task NameUncoveredClaimsAsync(
        KubeClient client, bool withVolumes, bool needsPeriod, TextWriter output, CancellationToken stopping)
    {
        try
        {
            Dictionary<string, CopyPeriod> periods = await CopyPeriod.ListAsync(client, stopping);
            foreach (LocalClaim claim in await LocalClaims.ListAsync(client, stopping))
            {
                string? why = claim switch
                {
                    { IsProvisioned: false } => "not of the storage class local-path",
                    _ when periods.GetValueOrDefault(claim.Name)?.IsNever == true => $"{CopyPeriod.Annotation} is {CopyPeriod.Never}",
                    _ when !withVolumes || (needsPeriod && !periods.ContainsKey(claim.Name)) => "see --backup-volumes",
                    _ => null,
                };
                output.Write(why is null ? "" : VisibleText.Line($"left out: the files of {claim} ({why})") + "\n");
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            output.WriteLine(VisibleText.Line($"not checked which local volumes are left out: {Polling.Reason(e)}"));
        }
    }

    /// <summary>All files of a repository in a bucket are one row.</summary>
    private static string RowOf(string name) => name.Split('/') is [var folder, _, ..]
        && folder.Contains("-" + VolumeRepository.Prefix, StringComparison.Ordinal) ? folder + "/" : name;

    private static async Task ListAsync(ClusterLayout layout, BackupCopies copies, ReportFormat format, TextWriter output,
        CancellationToken stopping)
    {
        List<(string Line, JsonObject Json)> rows = [];
        static JsonObject Row(string kind, string place, long bytes, DateTime? at) =>
            new() { ["kind"] = kind, ["place"] = place, ["bytes"] = bytes, ["written"] = at };
        foreach (FileInfo backup in BackupKeeper.List(layout))
        {
            rows.Add(($"{backup.LastWriteTimeUtc:yyyy-MM-dd HH:mm}Z  {backup.Length >> 10,8} KiB  {backup.FullName}",
                Row("backup", backup.FullName, backup.Length, backup.LastWriteTimeUtc)));
            if (new FileInfo(backup.FullName + BackupLog.Ending) is { Exists: true } log)
            {
                rows.Add(($"{"",-17}  {log.Length >> 10,8} KiB  log until {log.LastWriteTimeUtc:yyyy-MM-dd HH:mm:ss}Z",
                    Row("log", log.FullName, log.Length, log.LastWriteTimeUtc)));
            }
        }

        try
        {
            IEnumerable<(string Name, long Bytes)> objects = copies.Place is null ? [] : await copies.ListAsync(stopping);
            foreach ((string name, long bytes) in objects.AggregateBy(static o => RowOf(o.Name), 0L, static (sum, o) => sum + o.Bytes))
            {
                string place = $"{$"{copies.Place}".TrimEnd('/')}/{name}";
                rows.Add(($"{"copy",-17}  {bytes >> 10,8} KiB  {place}", Row("copy", place, bytes, null)));
            }
        }
        catch (IOException e)
        {
            throw new UpException($"the copies at {copies.Place} cannot be listed: {e.Message}",
                "check the bucket; kapell backup copy-to URL sets new credentials");
        }
        finally
        {
            format.Print(output, rows, static row => row.Line, static row => row.Json);
        }
    }

    /// <summary>Prints the recovery phrase, only on a terminal, so that it does not end up in logs.</summary>
    public static int ShowPhrase(ClusterLayout layout, TextWriter output)
    {
        if (!BackupPhrase.IsAvailable(layout))
        {
            throw new UpException($"{layout.DataDir} holds no server", "name its folder with --data-dir");
        }

        if (Console.IsOutputRedirected)
        {
            throw new UpException("the recovery phrase is shown on a terminal only", "run it in one, and write the phrase down");
        }

        output.WriteLine($"{BackupPhrase.Ensure(layout)}\n\nWith this phrase and one backup, kapell restore brings the cluster back on any "
            + $"machine. Keep it apart from the cluster's machines.");
        if (BackupPhrase.Former(layout) is [_, ..] former)
        {
            output.WriteLine($"\nBackups from before a key rotation need a former phrase, the latest first:\n{string.Join('\n', former)}");
        }

        PrivateFile.WritePublic(layout.PhraseShownFile, []);
        return 0;
    }
}
