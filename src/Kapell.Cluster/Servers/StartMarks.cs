namespace Kapell.Cluster.Servers;

/// <summary>
/// Detects that a server's disk is a stale copy, such as a restored VM snapshot. A server draws a random mark at each start and in each new
/// Raft term; the disk keeps the recent marks, and etcd the last. A stale copy lacks that one, and must not run: it may have forgotten a
/// vote or acknowledged writes.
/// </summary>
internal static class StartMarks
{
    /// <summary>The etcd key prefix of the last marks; the server's name follows.</summary>
    public const string Prefix = "kapell.io/starts/";

    /// <summary>The file in <c>conf</c> with the marks of this disk.</summary>
    public const string FileName = "starts";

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
}
