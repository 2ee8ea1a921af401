using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Storage;

/// <summary>Names the temporary files of <see cref="FileDraft"/>, and deletes those that a killed process has left.</summary>
internal static partial class DraftNames
{
    private const string Locked = ".locked.partial", Unlocked = ".partial";

    // A draft without a lock may belong to an earlier release, or to another machine on a network file system.
    private static readonly TimeSpan UnlockedIdleMax = TimeSpan.FromDays(1);

    /// <summary>Returns a unique path, so concurrent writers do not share a draft and no existing file is overwritten.</summary>
    /// <param name="isLocked">True if the writer holds a lock on the file for as long as it has this name.</param>
    public static string New(string directory, bool isLocked) =>
        Path.Combine(directory, $".kapell-{Guid.NewGuid():n}{(isLocked ? Locked : Unlocked)}");

    /// <param name="now">The time by the file system's clock, in UTC.</param>
    public static void DeleteAbandoned(string directory, DateTime now)
    {
        string[] drafts;
        try
        {
            drafts = FolderNames.Find(directory, ".kapell-*.partial");
        }
        catch (UnauthorizedAccessException)
        {
            return; // A folder may be writable without being readable.
        }

        foreach (string path in drafts)
        {
            try
            {
                bool isFile = (File.GetAttributes(path) & (FileAttributes.ReparsePoint | FileAttributes.Directory)) == 0;
                if (isFile && Name().IsMatch(Path.GetFileName(path)) && IsAbandoned(path, now))
                {
                    File.Delete(path);
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The draft is in use, was just committed, or belongs to another user. None of these concerns the caller's write.
            }
        }
    }

    private static bool IsAbandoned(string path, DateTime now)
    {
        if (path.EndsWith(Locked, StringComparison.Ordinal))
        {
            return Platform.IsLinux && Native.IsUnlocked(path);
        }

        if (now - File.GetLastWriteTimeUtc(path) < UnlockedIdleMax)
        {
            return false;
        }

        File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.None).Dispose(); // throws while its writer has it open
        return true;
    }

    [GeneratedRegex(@"^\.kapell-[0-9a-f]{32}(\.locked)?\.partial$")]
    private static partial Regex Name();
}
