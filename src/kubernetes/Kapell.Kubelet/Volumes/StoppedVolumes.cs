using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Volumes;

/// <summary>The folders whose pods <see cref="ClaimOverruns"/> has stopped. They outlive the kubelet in a file. Thread-safe.</summary>
internal sealed class StoppedVolumes(string file, ILogger log)
{
    private readonly Lock _lock = new();
    private readonly HashSet<string> _folders = File.Exists(file) ? [.. File.ReadLines(file)] : [];

    public bool Contains(string folder)
    {
        lock (_lock)
        {
            return _folders.Contains(folder);
        }
    }

    public void Add(string folder) => Change(() => _folders.Add(folder));

    public void Remove(string folder) => Change(() => _folders.Remove(folder));

    public void Clear() => Change(() => _folders.RemoveWhere(static _ => true) > 0);

    private void Change(Func<bool> changes)
    {
        lock (_lock)
        {
            try
            {
                if (changes())
                {
                    UnsyncedFile.WriteText(file, string.Join('\n', _folders));
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Log.TaskFailed(log, "noting the stopped claims", e.Message); // They stay stopped while this kubelet runs.
            }
        }
    }
}
