using System.Security.Cryptography;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>
/// The <c>staticManifestsDir</c> of one admission plugin, polled and reloaded as a whole when it changes. Invalid content is logged, and
/// the previous configurations stay in effect.
/// </summary>
internal sealed class ManifestFolder
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5);
    private readonly string _path;
    private readonly ExtensionPlugin _plugin;
    private readonly ManifestMetrics _metrics;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private volatile ConfigurationSet _current;
    private string _seen;
    private string _fault = "";

    /// <exception cref="FormatException">The folder is missing, or a file in it is invalid.</exception>
    public ManifestFolder(string path, ExtensionPlugin plugin, ManifestMetrics metrics, TimeProvider time, ILogger log)
    {
        (_path, _plugin, _metrics, _time, _log) = (path, plugin, metrics, time, log);
        if (!Path.IsPathFullyQualified(path) || !Directory.Exists(path))
        {
            throw new FormatException($"staticManifestsDir of {plugin.Name}: \"{path}\" must be the absolute path of a folder");
        }

        (string Path, byte[] Content)[] files = ReadFiles();
        _seen = HashOf(files);
        _current = ManifestReader.Read(plugin, files);
        metrics.Loaded(plugin.Name, _seen);
    }

    public ConfigurationSet Current => _current;

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await _time.DelayAsync(Period, stopping);
            try
            {
                Reload();
                _fault = "";
            }
            catch (Exception e) when (e is FormatException or IOException or UnauthorizedAccessException)
            {
                // Report a repeated error, such as a missing folder, only once.
                if (_fault != e.Message)
                {
                    _fault = e.Message;
                    _metrics.Reloaded(_plugin.Name, succeeded: false);
                    HttpLog.SettingsKept(_log, _path, e.Message);
                }
            }
        }
    }

    private void Reload()
    {
        (string Path, byte[] Content)[] files = ReadFiles();
        string hash = HashOf(files);
        if (hash == _seen)
        {
            return;
        }

        _seen = hash;
        _current = ManifestReader.Read(_plugin, files);
        _metrics.Loaded(_plugin.Name, hash);
        _metrics.Reloaded(_plugin.Name, succeeded: true);
        HttpLog.SettingsRead(_log, _path);
    }

    private (string Path, byte[] Content)[] ReadFiles() =>
    [
        .. Directory.GetFiles(_path).Where(static f => Path.GetExtension(f).ToUpperInvariant() is ".YAML" or ".YML" or ".JSON")
            .Order(StringComparer.Ordinal).Select(static f => (f, File.ReadAllBytes(f))),
    ];

    private static string HashOf((string Path, byte[] Content)[] files) =>
        "sha256:" + Convert.ToHexStringLower(SHA256.HashData([.. files.SelectMany(static f => SHA256.HashData(f.Content))]));
}
