using System.Collections.Concurrent;
using System.Text;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Client;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Plugins;
using Kapell.Kubelet.Plugins.Registration;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.DevicePlugins;

/// <summary>The device plugins of this node and the devices that they advertise, by resource name.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/devicemanager</remarks>
/// <param name="changed">Raised when device capacity or health may have changed.</param>
internal sealed class DevicePluginSet(string rootDir, Func<string, GrpcChannel> connect, ChangeSignal changed, TimeProvider time,
    ILogger log)
    : IPluginKind, IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    // After a plugin disconnects, its devices are reported as unhealthy for this long, and then removed from the node's capacity.
    private static readonly TimeSpan GoneAfter = TimeSpan.FromMinutes(5);

    private readonly ConcurrentDictionary<string, Plugin> _plugins = new(StringComparer.Ordinal);
    private readonly Lock _lock = new(); // guards registrations and NamesFile

    public string Type => "DevicePlugin";

    public string Folder => Path.Combine(rootDir, "device-plugins");

    // Lists every resource that a plugin has ever registered, so that after a restart no pod starts without its device while the plugin is
    // still registering.
    private string NamesFile => Path.Combine(Folder, "kapell_resources");

    /// <summary>The healthy devices of each resource that belongs to a plugin.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<PluginDevice>> Healthy() =>
        Names().ToDictionary(static n => n, IReadOnlyList<PluginDevice> (n) =>
        _plugins.TryGetValue(n, out Plugin? plugin) && plugin.EndedAt is null ? [.. plugin.Devices.Where(static d => d.Health == "Healthy")]
            : []);

    /// <summary>The capacity and allocatable count of each resource, for the node's status.</summary>
    public IEnumerable<(string Resource, int Capacity, int Allocatable)> Counts() => Healthy().Select(h => (
        h.Key,
        _plugins.TryGetValue(h.Key, out Plugin? plugin) && !(time.GetSteadyNow() - plugin.EndedAt > GoneAfter) ? plugin.Devices.Count : 0,
        h.Value.Count));

    public Task AddAsync(PluginInfo info, string endpoint, CancellationToken cancellation) =>
        AddAsync(info.Name, info.SupportedVersions, endpoint, cancellation);

    /// <exception cref="PluginRefusedException">The API version is unsupported or the resource name is invalid.</exception>
    /// <exception cref="RpcException">The plugin does not answer.</exception>
    public async Task AddAsync(string resource, IReadOnlyList<string> versions, string socket, CancellationToken cancellation)
    {
        if (!versions.Contains("v1beta1"))
        {
            throw new PluginRefusedException($"this kubelet speaks v1beta1 only, not {string.Join(", ", versions)}");
        }

        if (resource.Split('/') is not [{ Length: > 0 } domain, { Length: > 0 }]
            || domain.EndsWith("kubernetes.io", StringComparison.Ordinal)
            || !resource.All(static c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_' or '/'))
        {
            throw new PluginRefusedException($"\"{resource}\" is not the name of an extended resource, such as example.com/gpu");
        }

        Plugin plugin = new(connect(socket));
        try
        {
            plugin.Options = await CallAsync(plugin, (p, c) => p.GetDevicePluginOptionsAsync(new Empty(), cancellationToken: c),
                cancellation);
            lock (_lock)
            {
                AtomicFile.Write(NamesFile, Encoding.UTF8.GetBytes(string.Join('\n', Names().Append(resource).Distinct())));
                _plugins.GetValueOrDefault(resource)?.Channel.Dispose();
                _plugins[resource] = plugin;
            }
        }
        catch
        {
            plugin.Channel.Dispose();
            throw;
        }

        plugin.Watching = WatchAsync(resource, plugin);
    }

    public void Remove(string name) => _plugins.GetValueOrDefault(name)?.Channel.Dispose();

    public Task SettleAsync(bool changed, CancellationToken cancellation) => Task.CompletedTask;

    /// <summary>The plugin's preferred allocation; empty if it does not implement GetPreferredAllocation.</summary>
    public async Task<IReadOnlyList<string>> PreferAsync(string resource, DeviceChoice choice, CancellationToken cancellation) =>
        Find(resource) is { Options.GetPreferredAllocationAvailable: true } plugin
            ? (await CallAsync(plugin,
                (p, c) => p.GetPreferredAllocationAsync(new() { ContainerRequests = { choice } }, cancellationToken: c),
                cancellation)).ContainerResponses.SelectMany(static r => r.Ids).ToArray()
            : [];

    public async Task<ContainerAllocateResponse> AllocateAsync(string resource, IReadOnlyList<string> ids, CancellationToken cancellation)
    {
        AllocateRequest request = new() { ContainerRequests = { new DeviceIds { Ids = { ids } } } };
        AllocateResponse answer = await CallAsync(Find(resource), (p, c) => p.AllocateAsync(request, cancellationToken: c), cancellation);
        return answer.ContainerResponses.FirstOrDefault() ?? throw Failure($"the plugin of {resource} returned an empty Allocate response");
    }

    /// <summary>
    /// Calls PreStartContainer before each container start, if the plugin requires it. Fails while the plugin is not registered, because
    /// after a reboot its devices may be missing too.
    /// </summary>
    public async Task PreStartAsync(string resource, IReadOnlyList<string> ids, CancellationToken cancellation)
    {
        if (Find(resource) is { Options.PreStartRequired: true } plugin)
        {
            await CallAsync(plugin, (p, c) => p.PreStartContainerAsync(new() { Ids = { ids } }, cancellationToken: c), cancellation);
        }
    }

    public void Dispose()
    {
        foreach (Plugin plugin in _plugins.Values)
        {
            plugin.Channel.Dispose();
        }
    }

    private static RpcException Failure(string message) => new(new Status(StatusCode.Unavailable, message));

    private string[] Names() => File.Exists(NamesFile) ? File.ReadAllLines(NamesFile) : [];

    private Plugin Find(string resource) => _plugins.GetValueOrDefault(resource) is { EndedAt: null } plugin ? plugin
        : throw Failure($"the device plugin of {resource} is not registered");

    private async Task<T> CallAsync<T>(
        Plugin plugin, Func<DevicePlugin.DevicePluginClient, CancellationToken, AsyncUnaryCall<T>> call, CancellationToken cancellation)
    {
        using CancellationTokenSource timer = new(Waits.ForTimer(Patience), time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timer.Token);
        return await call(new DevicePlugin.DevicePluginClient(plugin.Channel), either.Token);
    }

    // Follows the ListAndWatch stream until the plugin exits or its channel is disposed.
    private async Task WatchAsync(string resource, Plugin plugin)
    {
        string why = "the plugin closed its ListAndWatch stream";
        try
        {
            using var call = new DevicePlugin.DevicePluginClient(plugin.Channel).ListAndWatch(new Empty());
            await foreach (ListAndWatchResponse list in call.ResponseStream.ReadAllAsync())
            {
                plugin.Devices = [.. list.Devices.DistinctBy(static d => d.Id)];
                changed.Raise();
            }
        }
        catch (Exception e)
        {
            why = e.Message;
        }

        plugin.EndedAt = time.GetSteadyNow();
        Log.DevicePluginGone(log, resource, why);
        changed.Raise();
    }

    private sealed class Plugin(GrpcChannel channel)
    {
        public GrpcChannel Channel => channel;

        public DevicePluginOptions Options { get; set; } = new();

        public IReadOnlyList<PluginDevice> Devices { get; set; } = [];

        public DateTimeOffset? EndedAt { get; set; }

        public Task Watching { get; set; } = Task.CompletedTask; // keeps a reference to the background task
    }
}
