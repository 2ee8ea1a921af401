using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Controllers;

/// <summary>A control plane that many scenarios share. Each change goes to the <see cref="Scene"/> of its scenario.</summary>
internal sealed class WatchedCluster : IAsyncDisposable
{
    // Short periods let upstream's polling controllers settle quickly. No kubelet sends heartbeats, so nodes never time out.
    private static readonly ControlPlaneOptions Options = new()
    {
        ControllerManager =
        [
            "--pvclaimbinder-sync-period=5s", "--horizontal-pod-autoscaler-sync-period=1s", "--node-monitor-period=1s",
            "--node-monitor-grace-period=100h", "--node-startup-grace-period=100h", "--node-eviction-rate=100",
        ],
        Scheduler = [],
    };

    private readonly ControlPlane _plane;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task[] _watches;

    private WatchedCluster(ControlPlane plane)
    {
        _plane = plane;
        _watches = [.. Kind.All.Select(WatchAsync)];
    }

    public ApiClient Client => _plane.Client;

    /// <summary>The running scenes by namespace. The names of a scene's cluster-wide objects begin with its namespace and a dash.</summary>
    public ConcurrentDictionary<string, Scene> Scenes { get; } = [];

    public static async Task<WatchedCluster> StartAsync(Side side) => new(await ControlPlane.StartAsync(side, Options));

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _plane.DisposeAsync();
        await Task.WhenAll(_watches);
        _stop.Dispose();
    }

    private async Task WatchAsync(Kind kind)
    {
        try
        {
            await foreach ((string type, JsonObject changed) in Client.WatchAsync(kind.PathIn(null), _stop.Token))
            {
                JsonObject? about = changed.Object("involvedObject") ?? changed.Object("metadata");
                string name = kind.Name == "VolumeAttachment" ? changed.Object("spec").Text("nodeName") : about.Text("name");
                string scene = about.Text("namespace") is { Length: > 0 } ns ? ns : name.Split('-')[0];
                Scenes.GetValueOrDefault(scene)?.Notice(KubeObject.From(changed), isGone: type == "DELETED");
            }
        }
        catch (Exception) when (_stop.IsCancellationRequested)
        {
            // The control plane is being stopped under the watch.
        }
    }
}
