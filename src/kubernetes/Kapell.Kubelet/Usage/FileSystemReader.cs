using System.Collections.Concurrent;
using Kapell.Client;

namespace Kapell.Kubelet.Usage;

/// <summary>
/// Measures file systems with a timeout. An unreachable network file system blocks the call forever, so only one call per path is in
/// flight.
/// </summary>
/// <param name="measure">Measures a path; returns null if that fails.</param>
internal sealed class FileSystemReader(Func<string, FileSystemUsage?> measure, TimeProvider time)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);
    private readonly ConcurrentDictionary<string, Lazy<Task<FileSystemUsage?>>> _calls = new(StringComparer.Ordinal);

    /// <returns>Null when the file system does not answer in time.</returns>
    public async Task<FileSystemUsage?> ReadAsync(string path, CancellationToken cancellation)
    {
        Lazy<Task<FileSystemUsage?>> call = _calls.GetOrAdd(path, p => new(() => Task.Run(() => measure(p), CancellationToken.None)));
        try
        {
            FileSystemUsage? usage = await call.Value.WaitAsync(Waits.ForTimer(Patience), time, cancellation);
            _calls.TryRemove(KeyValuePair.Create(path, call));
            return usage;
        }
        catch (TimeoutException)
        {
            return null;
        }
    }
}
