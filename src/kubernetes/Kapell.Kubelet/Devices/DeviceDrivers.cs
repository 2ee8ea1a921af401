using System.Collections.Concurrent;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Devices.V1;
using Kapell.Kubelet.Plugins;
using Kapell.Kubelet.Plugins.Registration;
using Kapell.Machinery;

namespace Kapell.Kubelet.Devices;

/// <summary>
/// The DRA drivers of this node. Each publishes its own ResourceSlices. When a driver stays unregistered, the kubelet deletes its slices,
/// so that the scheduler stops assigning pods for its devices.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/dra/plugin</remarks>
/// <param name="client">Null without an API server.</param>
internal sealed class DeviceDrivers(string nodeName, KubeClient? client, Func<string, GrpcChannel> connect, TimeProvider time) : IPluginKind
{
    private const string Version = "v1.DRAPlugin";
    private const string BetaVersion = "v1beta1.DRAPlugin";
    private static readonly GroupVersionResource Slices = new("resource.k8s.io", "v1", "resourceslices");

    // How long a driver may stay unregistered before its ResourceSlices are deleted: enough for it to restart.
    private static readonly TimeSpan GoneAfter = TimeSpan.FromSeconds(30);
    private readonly ConcurrentDictionary<string, (GrpcChannel Channel, bool IsBeta)> _drivers = new(StringComparer.Ordinal);
    private long? _changedAt = time.GetTimestamp(); // null once stale ResourceSlices have been deleted

    public string Type => "DRAPlugin";

    public DRAPlugin.DRAPluginClient? Find(string name) => !_drivers.TryGetValue(name, out var driver) ? null
        : new DRAPlugin.DRAPluginClient(
            driver.IsBeta ? new BetaCalls(driver.Channel.CreateCallInvoker()) : driver.Channel.CreateCallInvoker());

    public Task AddAsync(PluginInfo info, string endpoint, CancellationToken cancellation)
    {
        bool isBeta = !info.SupportedVersions.Contains(Version);
        if (isBeta && !info.SupportedVersions.Contains(BetaVersion))
        {
            throw new PluginRefusedException(
                $"this kubelet speaks {Version} and {BetaVersion} only, not {string.Join(", ", info.SupportedVersions)}");
        }

        (GrpcChannel, bool) driver = (connect(endpoint), isBeta);
        _drivers.AddOrUpdate(info.Name, driver, (_, old) =>
        {
            old.Channel.Dispose();
            return driver;
        });
        return Task.CompletedTask;
    }

    public void Remove(string name)
    {
        _drivers.TryRemove(name, out var gone);
        gone.Channel?.Dispose();
    }

    public async Task SettleAsync(bool changed, CancellationToken cancellation)
    {
        _changedAt = changed ? time.GetTimestamp() : _changedAt;
        if (client is null || _changedAt is not { } since || time.GetElapsedTime(since) < GoneAfter)
        {
            return;
        }

        KubeList slices = await client.ListAsync(Slices, "", new ListOptions { FieldSelector = "spec.nodeName=" + nodeName }, cancellation);
        foreach (string driver in slices.Items.Select(static s => s.Spec.Text("driver")).Distinct().Where(d => !_drivers.ContainsKey(d)))
        {
            ListOptions theirs = new() { FieldSelector = $"spec.nodeName={nodeName},spec.driver={driver}" };
            await client.DeleteCollectionAsync(Slices, "", DeleteOptions.None, theirs, cancellation);
        }

        _changedAt = null;
    }

    /// <summary>Redirects v1 calls to the v1beta1 service, which has the same messages under another name.</summary>
    private sealed class BetaCalls(CallInvoker inner) : UnaryInvoker
    {
        protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
            TRequest request) => await inner.AsyncUnaryCall(
            new Method<TRequest, TResponse>(
                method.Type, "k8s.io.kubelet.pkg.apis.dra." + BetaVersion, method.Name, method.RequestMarshaller,
                method.ResponseMarshaller),
            null, options, request);
    }
}
