using System.Net;
using System.Text.Json;

namespace Kapell.Network.Policies;

/// <summary>Reads and watches the results that libcni caches for the sandboxes of one network. Not thread-safe.</summary>
/// <param name="changed">Is called on another thread, after a result has changed.</param>
/// <param name="ranges">This node's CIDRs. A result with other addresses is left from before the machine joined again.</param>
internal sealed class CniCache(string network, IReadOnlyList<IPNetwork> ranges, Action changed) : IDisposable
{
    /// <summary>All runtimes of the machine share this folder. A file's name starts with its network's.</summary>
    public const string Folder = "/var/lib/cni/results";

    private const UnixFileMode OnlyOwner = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
    private FileSystemWatcher? _watcher;

    /// <summary>False if the caller must poll, as when the user's inotify instances are used up.</summary>
    public bool IsWatched => _watcher is not null;

    public LocalPods Read()
    {
        DirectoryInfo folder = new(Folder);
        if (!folder.Exists)
        {
            Dispose();

            // libcni would create it only for the first pod, which the watch must not miss.
            _ = OperatingSystem.IsWindows() ? Directory.CreateDirectory(Folder) : Directory.CreateDirectory(Folder, OnlyOwner);
        }

        Watch(folder);
        bool IsOwn(string address) => ranges.Any(range => range.Contains(IPAddress.Parse(address)));
        return new LocalPods(folder.GetFiles(network + "-*").OrderByDescending(static file => file.LastWriteTimeUtc)
            .Select(TryRead).OfType<Sandbox>().Where(sandbox => ranges.Count == 0 || sandbox.Addresses.Any(IsOwn)));
    }

    /// <summary>Ends the watch. A later <see cref="Read"/> starts another.</summary>
    public void Dispose()
    {
        _watcher?.Dispose();
        _watcher = null;
    }

    private static Sandbox? TryRead(FileInfo result)
    {
        try
        {
            return Sandbox.Parse(File.ReadAllBytes(result.FullName));
        }
        catch (Exception e) when (e is FileNotFoundException or JsonException)
        {
            return null; // The pod has just ended, or the watcher reports the rest of the file.
        }
    }

    private void Watch(DirectoryInfo folder)
    {
        if (_watcher is not null)
        {
            return;
        }

        _watcher = new FileSystemWatcher(folder.FullName, network + "-*");
        _watcher.Changed += (_, _) => changed();
        _watcher.Deleted += (_, _) => changed();
        _watcher.Renamed += (_, _) => changed();
        _watcher.Error += (_, _) => changed();
        try
        {
            _watcher.EnableRaisingEvents = true;
        }
        catch (IOException)
        {
            Dispose();
        }
    }
}
