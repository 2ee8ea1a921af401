using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Metrics on the manifest folders of admission plugins: their reloads, and a hash to compare between servers.</summary>
internal sealed class ManifestMetrics
{
    private const string Prefix = "apiserver_manifest_admission_config_controller_";
    private readonly Counter<long>? _reloads;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<(string Plugin, string Status), long> _last = new();
    private readonly ConcurrentDictionary<string, string> _hashes = new(StringComparer.Ordinal);

    public ManifestMetrics(ServerMeter? meter, TimeProvider time)
    {
        _time = time;
        _reloads = meter?.Counter(Prefix + "automatic_reloads", "Reloads of admission manifest files, by plugin and status.");
        meter?.Gauge(Prefix + "automatic_reload_last_timestamp_seconds", "When admission manifest files were last reloaded.", () =>
            _last.Select(static l => new Measurement<long>(l.Value, new Tag("plugin", l.Key.Plugin), new Tag("status", l.Key.Status))));
        meter?.Gauge(Prefix + "last_config_info", "The hash of the admission manifest files in effect, by plugin.",
            () => _hashes.Select(static h => new Measurement<long>(1, new Tag("hash", h.Value), new Tag("plugin", h.Key))));
    }

    public void Loaded(string plugin, string hash) => _hashes[plugin] = hash;

    public void Reloaded(string plugin, bool succeeded)
    {
        string status = succeeded ? "success" : "failure";
        _reloads?.Add(1, new Tag("plugin", plugin), new Tag("status", status));
        _last[(plugin, status)] = _time.GetUtcNow().ToUnixTimeSeconds();
    }
}
