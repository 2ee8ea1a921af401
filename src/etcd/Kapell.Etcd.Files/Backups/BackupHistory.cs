using System.Globalization;

namespace Kapell.Etcd.Files.Backups;

/// <summary>
/// The backups of one member since its cluster was bootstrapped. A restored or re-created cluster restarts its log indexes, so its backups
/// get a new folder. The first history uses the member's folder itself.
/// </summary>
/// <param name="Start">When the history began; the minimum time for the first one, whose start is unknown.</param>
internal sealed record BackupHistory(string Directory, DateTimeOffset Start)
{
    private const string Extension = ".history";
    private const string Form = "yyyyMMdd'T'HHmmssfff'Z'";

    /// <summary>Lists a member's histories, oldest first. The first history is always included.</summary>
    public static IReadOnlyList<BackupHistory> Of(string memberDirectory) =>
    [
        new BackupHistory(memberDirectory, DateTimeOffset.MinValue),
        .. (System.IO.Directory.Exists(memberDirectory) ? System.IO.Directory.EnumerateDirectories(memberDirectory, "*" + Extension) : [])
            .Select(Parse).OfType<BackupHistory>().OrderBy(static h => h.Start),
    ];

    /// <summary>Returns the history that follows this one, without creating its folder.</summary>
    public BackupHistory Next(string memberDirectory, DateTimeOffset now)
    {
        DateTimeOffset start = DateTimeOffset.FromUnixTimeMilliseconds(
            Math.Max(now.ToUnixTimeMilliseconds(), Start.ToUnixTimeMilliseconds() + 1));
        return new BackupHistory(Path.Combine(memberDirectory, start.UtcDateTime.ToString(Form, CultureInfo.InvariantCulture) + Extension),
            start);
    }

    public static bool IsOne(string directory) => directory.EndsWith(Extension, StringComparison.Ordinal);

    private static BackupHistory? Parse(string directory)
    {
        const DateTimeStyles styles = DateTimeStyles.AssumeUniversal | DateTimeStyles.AdjustToUniversal;
        return DateTimeOffset.TryParseExact(Path.GetFileNameWithoutExtension(directory), Form, CultureInfo.InvariantCulture, styles,
            out DateTimeOffset start)
            ? new BackupHistory(directory, start) : null;
    }
}
