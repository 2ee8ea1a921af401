using System.Globalization;

namespace Kapell.Story.History;

/// <summary>A time range in which the history may have missed writes.</summary>
/// <param name="Until">Null while the gap lasts.</param>
/// <param name="Cause">One of this type's constants. It holds no error text, because every user may read the gaps.</param>
/// <param name="Resource"><c>PLURAL.GROUP</c> or <c>*.GROUP</c>, in an answer several of them; empty for all resources.</param>
internal sealed record Gap(DateTimeOffset From, DateTimeOffset? Until, string Cause, string Resource = "")
{
    public const string Stopped = "stopped", Disk = "disk", Damaged = "damaged", Expired = "expired", Unwatched = "unwatched",
        Unlisted = "unlisted", Skipped = "skipped", Partial = "partial", Several = "several", Undated = "undated";

    /// <summary>The gap as an English sentence.</summary>
    public string Text => Cause switch
    {
        Skipped => $"the history does not record {Resource}",
        Partial => $"the history records {Resource} only in kube-system",
        _ => $"the history has a gap {(Until is { } until ? $"from {Time(From)} to {Time(until)}" : $"since {Time(From)}")}: {Reason}",
    };

    private string Reason => Cause switch
    {
        Stopped => "it was not running",
        Undated => "it stopped at an unknown time after this gap's start",
        Disk => "it could not write to its disk",
        Damaged => "one of its files is damaged",
        Expired => $"the watch of {Resource} expired",
        Unwatched => $"{Resource} could not be watched",
        Unlisted => $"{Resource} could not be listed",
        _ => "it was interrupted several times",
    };

    /// <summary>Returns a resource's name in the form of <see cref="Resource"/>.</summary>
    public static string NameOf(string group, string resource) => group.Length == 0 ? resource : $"{resource}.{group}";

    private static string Time(DateTimeOffset time) => time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss'Z'", CultureInfo.InvariantCulture);
}
