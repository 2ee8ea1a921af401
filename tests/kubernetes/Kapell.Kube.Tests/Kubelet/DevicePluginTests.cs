using System.Buffers.Binary;
using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Allocation;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.DevicePlugins;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Devices;
using Kapell.Kubelet.Devices.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Plugins.Registration;
using Kapell.Machinery;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using PluginRegistration = Kapell.Kubelet.DevicePlugins.V1Beta1.Registration.RegistrationClient;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests a device plugin on a real socket that registers, offers devices and disconnects.</summary>
public sealed class DevicePluginTests : IAsyncDisposable
{
    private const string Gpu = "example.com/gpu";
    private readonly ScratchFolder _folder = new();
    private readonly FakeTimeProvider _clock = new();
    private readonly ChangeSignal _changed = new();
    private readonly Channel<string> _lists = Channel.CreateUnbounded<string>();
    private readonly DevicePluginSet _plugins;
    private readonly RegistrationSocket _socket;
    private WebApplication? _plugin;
    private string _preStarted = "";

    public DevicePluginTests()
    {
        _plugins = NewSet();
        _socket = new RegistrationSocket(_plugins, _clock, static (_, _) => { });
    }

    public async ValueTask DisposeAsync()
    {
        _lists.Writer.TryComplete();
        _plugins.Dispose();
        await _socket.DisposeAsync();
        await (_plugin?.DisposeAsync() ?? ValueTask.CompletedTask);
        _folder.Dispose();
    }

    [Fact]
    public async Task A_pod_gets_a_healthy_unallocated_device_and_keeps_it_after_a_restart()
    {
        await RegisterAsync();
        await OfferAsync("!sick d1");
        Assert.Equal([(Gpu, 2, 1)], _plugins.Counts());
        await Allocations(_plugins).EnsureAsync(Wanting("u1"), default);

        PodAllocations restarted = Allocations(_plugins);
        ContainerConfig config = new() { Metadata = new() { Name = "a" }, Linux = new() { Resources = new() } };
        Assert.Equal(["example.com/gpu=d1"], await restarted.ApplyAsync("u1", config, default));
        Assert.Equal(("d1", "/dev/d1", "d1"), (config.Envs.Single().Value.ToStringUtf8(), config.Devices.Single().HostPath, _preStarted));
        Assert.Contains("Requested: 1, Available: 0",
            (await Assert.ThrowsAsync<AllocationException>(() => restarted.EnsureAsync(Wanting("u2"), default))).Message,
            StringComparison.Ordinal);
        restarted.Release("u1");
        await restarted.EnsureAsync(Wanting("u2"), default);
    }

    [Fact]
    public async Task The_devices_of_a_disconnected_plugin_become_unhealthy_and_are_then_removed()
    {
        await RegisterAsync();
        await OfferAsync("d1");
        Task gone = _changed.Next;
        _lists.Writer.Complete();
        await gone;
        Assert.Equal([(Gpu, 1, 0)], _plugins.Counts());
        _clock.Advance(TimeSpan.FromMinutes(6));
        Assert.Equal([(Gpu, 0, 0)], _plugins.Counts());

        // A restarted kubelet knows the resource before the plugin registers again, and admits no pod without its device.
        using DevicePluginSet next = NewSet();
        await Assert.ThrowsAsync<AllocationException>(() => Allocations(next).EnsureAsync(Wanting("u1"), default));
    }

    [Theory]
    [InlineData("v1alpha", Gpu, "speaks v1beta1 only")]
    [InlineData("v1beta1", "cpu", "not the name of an extended resource")]
    [InlineData("v1beta1", "kubernetes.io/gpu", "not the name of an extended resource")]
    public async Task A_wrong_registration_is_refused(string version, string resource, string reason) => Assert.Contains(
        reason, (await Assert.ThrowsAsync<RpcException>(() => RegisterAsync(version, resource))).Status.Detail, StringComparison.Ordinal);

    [Fact]
    public async Task A_plugin_whose_authority_is_the_path_of_the_socket_registers()
    {
        await RegisterAsync();
        byte[] message = new RegisterRequest { Version = "v1beta1", Endpoint = "gpu.sock", ResourceName = "nvidia.com/gpu" }.ToByteArray();
        using HttpClient client = new(Kapell.Component.Ports.LocalSocket.Open(_folder["device-plugins/kubelet.sock"]));
        using HttpRequestMessage request = new(HttpMethod.Post, "http://localhost/v1beta1.Registration/Register")
        {
            Version = new Version(2, 0), VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = new ByteArrayContent([0, 0, 0, 0, (byte)message.Length, .. message]),
        };
        request.Headers.TryAddWithoutValidation("Host", "%2Fvar%2Flib%2Fkubelet%2Fdevice-plugins%2Fkubelet.sock");
        using HttpResponseMessage answer = await client.SendAsync(request, TestContext.Current.CancellationToken);
        Assert.Equal(["0"], answer.TrailingHeaders.GetValues("grpc-status"));
        Assert.Contains("nvidia.com/gpu", _plugins.Counts().Select(static c => c.Resource));
    }

    [Fact]
    public async Task A_long_refusal_reaches_the_plugin_whole() => Assert.Contains(new string('x', 400) + "\" is not the name",
        (await Assert.ThrowsAsync<RpcException>(() => RegisterAsync(resource: new string('x', 400)))).Status.Detail,
        StringComparison.Ordinal);

    [Fact]
    public async Task A_DRA_driver_that_speaks_only_v1beta1_is_called_under_that_name()
    {
        PluginInfo info = new() { Name = "old", SupportedVersions = { "v1beta1.DRAPlugin" } };
        await using TestPlugin driver = new(_folder["dra.sock"], info, new()
        {
            ["/k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin/NodePrepareResources"] =
                static _ => new NodePrepareResourcesResponse { Claims = { ["c"] = new NodePrepareResourceResponse() } },
        }, static _ => "");
        await driver.StartAsync();
        DeviceDrivers drivers = new("n1", null, UnixChannel.Open, _clock);
        await drivers.AddAsync(info, _folder["dra.sock"], default);
        Assert.Equal(["c"], (await drivers.Find("old")!.NodePrepareResourcesAsync(new NodePrepareResourcesRequest())).Claims.Keys);
        drivers.Remove("old");
    }

    private static Pod Wanting(string uid) => new(new KubeObject(System.Text.Encoding.UTF8.GetBytes(
        $$"""{"metadata":{"uid":"{{uid}}"},"spec":{"containers":[{"name":"a","resources":{"limits":{"{{Gpu}}":"1"} } }]} }""")));

    private static async Task SendAsync(HttpContext context, IMessage message)
    {
        byte[] frame = [.. new byte[5], .. message.ToByteArray()];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), frame.Length - 5);
        await context.Response.Body.WriteAsync(frame);
    }

    private DevicePluginSet NewSet() => new(_folder.Path, UnixChannel.Open, _changed, _clock, new TestLog());

    private PodAllocations Allocations(DevicePluginSet plugins) => new(
        new KubeletOptions { NodeName = "n1", RootDir = _folder.Path, PodLogsDir = "", RuntimeEndpoint = "" },
        new NodeInventory(new AllocationSettings(), new MachineTopology([new(0, 0, 0, 0)], new Dictionary<int, decimal> { [0] = 1 })),
        plugins, null!, new TestLog());

    /// <summary>Makes the plugin offer these devices.</summary>
    /// <param name="ids">The device ids; <c>!</c> before an id marks the device as unhealthy.</param>
    private async Task OfferAsync(string ids)
    {
        Task seen = _changed.Next;
        await _lists.Writer.WriteAsync(ids);
        await seen;
    }

    private async Task RegisterAsync(string version = "v1beta1", string resource = Gpu)
    {
        _socket.Start();
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(
            k => k.ListenUnixSocket(_folder["device-plugins/gpu.sock"], static l => l.Protocols = HttpProtocols.Http2));
        _plugin = builder.Build();
        _plugin.Run(AnswerAsync);
        await _plugin.StartAsync();
        using GrpcChannel kubelet = UnixChannel.Open(_folder["device-plugins/kubelet.sock"]);
        await new PluginRegistration(kubelet).RegisterAsync(
            new RegisterRequest { Version = version, Endpoint = "gpu.sock", ResourceName = resource });
    }

    private async Task AnswerAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body);
        context.Response.ContentType = "application/grpc";
        switch (context.Request.Path.Value)
        {
            case "/v1beta1.DevicePlugin/GetDevicePluginOptions":
                await SendAsync(context, new DevicePluginOptions { PreStartRequired = true });
                break;
            case "/v1beta1.DevicePlugin/PreStartContainer":
                _preStarted = PreStartContainerRequest.Parser.ParseFrom(body.ToArray()[5..]).Ids.Single();
                await SendAsync(context, new Empty());
                break;
            case "/v1beta1.DevicePlugin/Allocate":
                string id = AllocateRequest.Parser.ParseFrom(body.ToArray()[5..]).ContainerRequests.Single().Ids.Single();
                ContainerAllocateResponse edits = new()
                {
                    Envs = { ["GPUS"] = id }, Devices = { new DeviceSpec { HostPath = "/dev/" + id } },
                    CdiDevices = { new CdiName { Name = $"{Gpu}={id}" } },
                };
                await SendAsync(context, new AllocateResponse { ContainerResponses = { edits } });
                break;
            case "/v1beta1.DevicePlugin/ListAndWatch":
                await foreach (string ids in _lists.Reader.ReadAllAsync())
                {
                    await SendAsync(context, new ListAndWatchResponse
                    {
                        Devices = { ids.Split(' ')
                            .Select(static d => new PluginDevice { Id = d, Health = d[0] == '!' ? "Unhealthy" : "Healthy" }) },
                    });
                }

                break;
        }

        context.Response.AppendTrailer("grpc-status", "0");
    }
}
