using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>Reloads the configuration when one of its files or certificates has changed (<c>auto_reload_config</c>).</summary>
/// <param name="paths">Returns the files and folders.</param>
internal sealed class AutoReload(Func<string[]> paths, Action reload, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);
    private readonly RepeatedFault _fault = new(log, "reloading the changed configuration");
    private string _loaded = VersionOf(paths());

    public async Task RunAsync(CancellationToken stopping)
    {
        for (string previous = _loaded; ;)
        {
            await Task.Delay(Interval, time, stopping);
            try
            {
                // A file that is still being written must not be read.
                string current = VersionOf(paths());
                bool isSettled = current == previous;
                previous = current;
                if (isSettled && current != _loaded)
                {
                    _loaded = current;
                    reload();
                    _fault.Report(null);
                    Log.Notice(log, "the changed configuration is reloaded");
                }
            }
            catch (Exception e) when (e is ConsulException or IOException or UnauthorizedAccessException)
            {
                _fault.Report(e.Message);
            }
        }
    }

    // Kubernetes replaces a mounted file by changing a link.
    private static string VersionOf(string[] paths) => string.Join('\n',
        from path in paths
        from file in Directory.Exists(path) ? Directory.GetFiles(path) : [path]
        where File.Exists(file)
        let target = File.ResolveLinkTarget(Path.GetFullPath(file), returnFinalTarget: true) ?? new FileInfo(file)
        select $"{target.FullName} {target.LastWriteTimeUtc.Ticks}");
}
