using Kapell.Storage;

namespace Kapell.Testing;

/// <summary>Removes the folder of a cluster or store that has stopped.</summary>
internal static class TemporaryFolder
{
    private const int AttemptsMax = 20;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <remarks>Windows does not delete a file that a virus scanner or the indexer has open, as they do just after a write.</remarks>
    public static async Task DeleteAsync(DirectoryInfo folder)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                FolderTree.Delete(folder.FullName);
                return;
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException
                && OperatingSystem.IsWindows() && attempt < AttemptsMax)
            {
                await Task.Delay(Pause).ConfigureAwait(false);
            }
        }
    }
}
