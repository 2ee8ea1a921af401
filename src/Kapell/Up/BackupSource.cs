using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.S3;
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
        bool Opens(string file, string phrase) => File.Exists(file) && SealedFile.Opens(BackupContents.HeadOf(file), phrase);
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

    public static UpException Unreadable(string source, InvalidDataException reason) => new($"{source} cannot be read: {reason.Message}",
        "kapell backup list shows the backups and their times. For one of another cluster, or from before a server was removed, "
            + $"put its phrase into {PhraseVariable}; kapell backup phrase shows this server's former ones");
}
