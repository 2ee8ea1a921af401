using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.S3;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cli.Up;

/// <summary>Finds the backup that a command names, in a folder or in a bucket, and the phrase that opens it.</summary>
internal static class BackupSource
{
    public const string PhraseVariable = "KAPELL_RECOVERY_PHRASE";

    public static IBucket OpenBucket(IReadOnlyDictionary<string, string> settings) => new S3Bucket(settings, TimeProvider.System);

    /// <summary>The URL of a bucket or of a copy in it; null for a path.</summary>
    public static Uri? UrlOf(string source) =>
        Uri.TryCreate(source, UriKind.Absolute, out Uri? url) && S3Settings.IsPlace(url) ? url : null;

    /// <summary>Reads a bucket's credentials from the environment.</summary>
    /// <exception cref="UpException">A variable is missing or wrong, or the URL names no bucket.</exception>
    public static Dictionary<string, string> SettingsOf(Uri place)
    {
        try
        {
            return S3Settings.Collect(place, Environment.GetEnvironmentVariable);
        }
        catch (InvalidDataException e)
        {
            throw new UpException(e.Message,
                "kapell backup --help lists the variables and the forms of the URL; sudo needs -E to pass them");
        }
    }

    /// <summary>Downloads a copy with the credentials from the environment, so this machine needs no cluster state.</summary>
    /// <param name="source">The URL of a copy. A path is returned as it is.</param>
    /// <returns>The path of the backup.</returns>
    /// <exception cref="UpException">The copy does not exist, or access is denied.</exception>
    public static async Task<string> FetchAsync(string source, string folder, bool withLog, CancellationToken stopping)
    {
        if (UrlOf(source) is not { } copy)
        {
            return source;
        }

        if (!copy.AbsolutePath.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal)
            && await FindNewestAsync(new Uri(source.TrimEnd('/') + "/"), stopping) is { } newest)
        {
            throw new UpException($"{copy} is a folder of backups", VisibleText.Line($"name one of them; the newest is {newest}"));
        }

        string file = Path.Combine(folder, "copy" + ClusterBackup.Ending), name = Uri.UnescapeDataString(copy.Segments[^1]);
        using IBucket bucket = OpenBucket(SettingsOf(new Uri(copy, ".")));
        Directory.CreateDirectory(folder);
        foreach (string ending in withLog ? (string[])["", BackupLog.Ending] : [""])
        {
            try
            {
                await using FileStream target = UnsyncedFile.Create(file + ending, DurableFile.Private);
                await bucket.GetAsync(name + ending, target, stopping);
            }
            catch (IOException e)
            {
                throw new UpException($"{copy}{ending} cannot be read: {e.Message}",
                    ending.Length > 0 ? "without --at, the backup needs no log" : "check the name, and that the credentials may read it");
            }
        }

        return file;
    }

    /// <summary>Downloads the repository to which a downloaded copy links, beside it.</summary>
    /// <param name="file">The result of <see cref="FetchAsync"/>.</param>
    /// <param name="elsewhere">The value of <c>--download-dir</c>; null downloads beside the file.</param>
    /// <param name="sparesDisk">True if a running node shares the file's disk.</param>
    /// <returns>Null if nothing was downloaded.</returns>
    public static async Task<DownloadFolder?> FetchRepositoryAsync(
        string source, string file, string phrase, string? elsewhere, bool sparesDisk, CancellationToken stopping)
    {
        if (UrlOf(source) is not { } copy || !NeedsRepository(file, phrase))
        {
            return null;
        }

        string name = Uri.UnescapeDataString(copy.Segments[^1]), server = name[..Math.Max(0, name.LastIndexOf('-'))];
        string beside = Path.Combine(DurableFile.ParentOf(file), VolumeRepository.NameOf(phrase));
        using IBucket bucket = OpenBucket(SettingsOf(new Uri(copy, ".")));
        DownloadFolder download = new(beside, elsewhere);
        using Repository repository = new(beside, phrase);
        try
        {
            IReadOnlyList<(string Name, long Bytes)> objects = await bucket.ListAsync(stopping);
            RepositoryMirror mirror = new(repository, bucket, BackupCopies.PrefixOf(server, beside), objects);
            DriveInfo disk = new(DurableFile.ParentOf(file));
            if (sparesDisk && elsewhere is null && mirror.Bytes > CopyRoom.ForRestore(disk.AvailableFreeSpace, disk.TotalSize))
            {
                throw new IOException($"this disk cannot spare {mirror.Bytes >> 20} MiB");
            }

            await mirror.DownloadAsync(stopping);
            return download;
        }
        catch (IOException e)
        {
            download.Dispose();
            throw new UpException($"the volumes of {copy} cannot be downloaded: {e.Message}",
                $"check that the credentials may list the bucket. If {elsewhere ?? DurableFile.ParentOf(file)} lacks room for them, "
                    + $"--{DownloadFolder.Flag} names a folder on another disk");
        }
    }

    /// <summary>The backup itself, or the one in a folder that is right for a time.</summary>
    /// <param name="acceptDamage">See <see cref="ClusterBackup.AcceptDamage"/>.</param>
    public static string Choose(string source, string phrase, DateTimeOffset? at, Action<string>? acceptDamage)
    {
        if (File.Exists(source))
        {
            return source;
        }

        if (!Directory.Exists(source))
        {
            throw new UpException($"there is no {source}", "kapell backup list, on a server, shows its backups");
        }

        DateTimeOffset until = at ?? throw new FlagException($"{source} is a folder: name a backup in it, or add --at");
        return ClusterBackup.Choose(source, phrase, until, acceptDamage);
    }

    /// <summary>Chooses with the first phrase that has a backup for the moment, which may be from before a key rotation.</summary>
    public static (string File, string Phrase) Choose(string source, string[] phrases, DateTimeOffset? at, Action<string>? acceptDamage)
    {
        bool Opens(string file, string phrase) => File.Exists(file) && SealedFile.Opens(SealedFile.HeadOf(file), phrase);
        bool Serves(string phrase) => !Directory.Exists(source) ? Opens(source, phrase)
            : ClusterBackup.List(source).Any(file => !(ClusterBackup.TimeOf(file.Name) > at) && Opens(file.FullName, phrase));
        string chosen = phrases.Length == 1 ? phrases[0] : phrases.FirstOrDefault(Serves, phrases[0]);
        return (Choose(source, chosen, at, acceptDamage), chosen);
    }

    /// <summary>The phrase in <see cref="PhraseVariable"/>, or else this server's and its former ones.</summary>
    public static string[] PhrasesOn(ClusterLayout layout) =>
        [PhraseOn(layout), .. Environment.GetEnvironmentVariable(PhraseVariable) is null ? BackupPhrase.Former(layout) : []];

    /// <summary>Warns if a restore ends long before the requested time.</summary>
    public static void WarnOfGap(BackupFacts reached, DateTimeOffset? at, TextWriter output)
    {
        if (at is { } moment && moment != Timeline.End && moment - reached.Time > Timeline.StepMax)
        {
            output.WriteLine($"warning: the change log has no record after {reached.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z and up to the "
                + "requested time: the server was down or cut off, or its clock was wrong. --at now restores the whole log");
        }
    }

    public static void WarnOfLostKeys(BackupFacts facts, TextWriter output)
    {
        foreach (string warning in facts.LostKeyWarnings)
        {
            output.WriteLine(warning);
        }
    }

    /// <summary>The phrase in <see cref="PhraseVariable"/>, or else this server's.</summary>
    public static string PhraseOn(ClusterLayout layout)
    {
        if (Environment.GetEnvironmentVariable(PhraseVariable) is { } typed)
        {
            return RecoveryPhrase.Parse(typed) ?? throw new UpException(
                $"{PhraseVariable} is not a recovery phrase, which has 32 letters and digits",
                "kapell backup phrase, on a server of the cluster, shows it");
        }

        if (!BackupPhrase.IsAvailable(layout))
        {
            throw new UpException($"{layout.DataDir} holds no server", $"name its folder with --data-dir, or set {PhraseVariable}");
        }

        return BackupPhrase.Ensure(layout);
    }

    /// <returns>The URL of the newest backup of any server in a bucket's folder; null if it has none, or is no folder.</returns>
    private static async Task<string?> FindNewestAsync(Uri place, CancellationToken stopping)
    {
        try
        {
            using IBucket bucket = OpenBucket(SettingsOf(place));
            string? newest = (await bucket.ListAsync(stopping)).Select(static copy => copy.Name)
                .Where(static name => name.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal))
                .MaxBy(static name => name[(name.LastIndexOf('-') + 1)..], StringComparer.Ordinal);
            return newest is null ? null : $"{place}{newest}";
        }
        catch (IOException)
        {
            return null; // The download reports the bucket's refusal.
        }
    }

    /// <summary>True also if a volume was empty or not delivered, because it may have a later snapshot.</summary>
    private static bool NeedsRepository(string file, string phrase) => ClusterBackup.ReadLinks(file, phrase).Count > 0
        || ClusterBackup.ReadTable(file, phrase, TimeProvider.System).Table.Any(static row => row is { Offset: <= 0, HasFiles: false });

    public static UpException Unreadable(string source, InvalidDataException reason) => new($"{source} cannot be read: {reason.Message}",
        "kapell backup list shows the backups and their times. For one of another cluster, or from before a server was removed, "
            + $"put its phrase into {PhraseVariable}; kapell backup phrase shows this server's former ones");
}
