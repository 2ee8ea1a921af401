using Kapell.Client;
using Kapell.SystemTests.FirstLight;
using Kapell.SystemTests.Harness;

[assembly: AssemblyFixture(typeof(LabCluster))]

namespace Kapell.SystemTests.FirstLight;

/// <summary>A cluster on one machine, which starts at its first use. The assembly's fixture is the cluster that tests share.</summary>
public sealed class LabCluster : IAsyncDisposable
{
    private readonly Lazy<Task<(MachineLab, KubeClient)>> _started;
    private MachineLab? _lab;
    private KubeClient? _client;

    public LabCluster() => _started = new(StartAsync);

    public async ValueTask DisposeAsync()
    {
        _client?.Dispose();
        if (_lab is not null)
        {
            await _lab.DisposeAsync();
        }
    }

    internal Task<(MachineLab Lab, KubeClient Client)> OpenAsync() => _started.Value;

    private async Task<(MachineLab, KubeClient)> StartAsync()
    {
        _lab = new MachineLab();

        // With the limit, an unbounded read kills the control plane, not the host.
        await _lab.UpAsync(nodes: 0, "--memory=3G");
        _lab.SetWeight(processes: 3);
        _client = await ClusterApi.ConnectAsync(_lab);
        return (_lab, _client);
    }
}
