using Kapell.Cluster.DataFolder;

namespace Kapell.Node.Runtime;

/// <summary>An advisory lock between processes. The kernel releases it when its holder dies.</summary>
internal static class LockFile
{
    private static readonly TimeSpan WaitMax = TimeSpan.FromMinutes(3), Pause = TimeSpan.FromMilliseconds(20);

    /// <param name="waiting">Called once if another process holds the lock.</param>
    /// <exception cref="UpException">The lock is not released in time.</exception>
    public static async Task<IDisposable> TakeAsync(string path, TimeProvider time, CancellationToken stopping, Action? waiting = null)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            try
            {
                return new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None, 0, FileOptions.DeleteOnClose);
            }
            catch (IOException e) when (IsHeld(e))
            {
                if (time.GetElapsedTime(began) > WaitMax)
                {
                    throw new UpException($"another kapell command holds {path}", "wait for it to end, and try again");
                }

                waiting?.Invoke();
                waiting = null;
                await Task.Delay(Pause, time, stopping);
            }
        }
    }

    // EWOULDBLOCK on Linux and on macOS, and ERROR_SHARING_VIOLATION.
    private static bool IsHeld(IOException e) => e.HResult is 11 or 35 or unchecked((int)0x80070020);
}
