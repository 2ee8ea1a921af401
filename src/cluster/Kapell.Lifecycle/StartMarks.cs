using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>
/// Detects that a server's disk is a stale copy, such as a restored VM snapshot. A server draws a random mark at each start and in each new
/// Raft term; the disk keeps the recent marks, and etcd the last. A stale copy lacks that one, and must not run: it may have forgotten a
/// vote or acknowledged writes.
/// </summary>
internal static class StartMarks
{
    /// <summary>
    /// The number of marks kept: more than a server draws while another member is down. That member returns with an old mark, which must
    /// still be recognized.
    /// </summary>
    private const int Max = 1000;

    /// <param name="stored">The mark in etcd; null for none.</param>
    /// <param name="own">The marks on the disk.</param>
    public static bool IsOlderCopy(string? stored, IReadOnlyList<string> own) => stored is not null && !own.Contains(stored);

    /// <summary>Prepends a new mark. The result must be on the disk before the mark is written to etcd.</summary>
    public static IReadOnlyList<string> With(string mark, IReadOnlyList<string> own) => [mark, .. own.Take(Max - 1)];

    public static string Draw(string random, string address, DateTimeOffset now) =>
        string.Create(CultureInfo.InvariantCulture, $"{random} at {address}, {now.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z");

    public static string AddressOf(string mark) => mark.Split(", ")[0].Split(' ')[^1];

    public static DateTimeOffset? TimeOf(string mark) =>
        DateTimeOffset.TryParse(mark.Split(", ")[^1], CultureInfo.InvariantCulture, out DateTimeOffset time) ? time : null;
}
