using System.Collections.Concurrent;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Devices;
using Kapell.Kubelet.Devices.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Plugins.Registration;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests how the devices of ResourceClaims are prepared, passed to containers and unprepared.</summary>
[Collection(nameof(SteppedTime))]
public sealed class DeviceTests : IDisposable
{
    private const string Driver = "gpu.example.com";
    private static readonly GroupVersionResource Claims = new("resource.k8s.io", "v1", "resourceclaims");
    private readonly DirectoryInfo _descriptions = Directory.CreateTempSubdirectory("kapell-cdi-");
    private readonly ConcurrentQueue<string> _calls = new();

    [Fact]
    public async Task A_pod_waits_for_its_driver_runs_with_the_device_and_releases_it()
    {
        await using KubeletFixture kubelet = new();
        kubelet.Objects.Set(Claims, "c", $$$"""
            {"metadata":{"name":"c","namespace":"default","uid":"c-uid"},
             "status":{"reservedFor":[{"resource":"pods","name":"web","uid":"u1"}],"allocation":{"devices":{"results":[{"driver":"{{{Driver}}}","pool":"p","device":"d0","request":"r"}]} } } }
            """);
        Pod pod = PodFixtures.Pod("""
            {"resourceClaims":[{"name":"gpu","resourceClaimName":"c"}],"containers":[{"name":"a","image":"busybox"}]}
            """);
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Log.Has($"DRA driver {Driver} is not registered"));
        await using TestPlugin driver = await StartAsync(kubelet);
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        Task looking = kubelet.Services.Plugins.RunAsync(stop.Token);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        kubelet.Agent.Update(KubeletFixture.Deleted(pod, grace: 1));
        await kubelet.Clock.UntilAsync(() => _calls.Count == 2);
        Assert.Equal(["prepare c", "unprepare c"], _calls);
        await stop.CancelAsync();
        await Task.WhenAny(looking); // the task may end with a cancellation
    }

    [Theory]
    [InlineData("""{"name":"gpu"}""", true)]
    [InlineData("""{"name":"gpu","request":"big"}""", true)]
    [InlineData("""{"name":"gpu","request":"small"}""", false)]
    [InlineData("""{"name":"other"}""", false)]
    public void A_container_gets_the_devices_of_the_claims_that_it_names(string claim, bool gets)
    {
        Pod pod = PodFixtures.Simple(extra: $$$""","resources":{"claims":[{{{claim}}}]}""");
        Assert.Equal(gets, new PreparedDevice("gpu", ["big/first"], []).IsFor(pod.Containers[0].Json));
    }

    [Fact]
    public void A_CDI_spec_becomes_variables_devices_and_mounts()
    {
        File.WriteAllText(Path.Combine(_descriptions.FullName, "gpu.yaml"), """
            cdiVersion: "0.6.0"
            kind: example.com/gpu
            containerEdits: {env: [DRIVER=1]}
            devices:
            - {name: d0, containerEdits: {env: ["GPU=0"], deviceNodes: [{path: /dev/gpu0, hostPath: /dev/null}], mounts: [{hostPath: /lib/gpu, containerPath: /gpu, options: [ro, bind]}]}}
            - {name: d1, containerEdits: {hooks: [{hookName: createContainer, path: /bin/x}]}}
            """);
        File.WriteAllText(Path.Combine(_descriptions.FullName, "broken.json"), "{");
        DeviceEdits edits = new(["/nowhere", _descriptions.FullName]);
        ContainerConfig config = new();
        config.Envs.Add(new KeyValue { Key = "GPU", Value = Google.Protobuf.ByteString.CopyFromUtf8("none") });
        edits.Apply(config, ["example.com/gpu=d0"], runtimeDoesIt: false);
        Assert.Equal(["DRIVER=1", "GPU=0"], config.Envs.Select(static e => $"{e.Key}={e.Value.ToStringUtf8()}"));
        Assert.Equal(("/dev/gpu0", "/dev/null", "rwm"),
            (config.Devices[0].ContainerPath, config.Devices[0].HostPath, config.Devices[0].Permissions));
        Assert.Equal(("/gpu", "/lib/gpu", true), (config.Mounts[0].ContainerPath, config.Mounts[0].HostPath, config.Mounts[0].Readonly));

        Assert.Contains("needs hooks",
            Assert.Throws<DeviceException>(() => edits.Apply(config, ["example.com/gpu=d1"], runtimeDoesIt: false)).Message,
            StringComparison.Ordinal);
        Assert.Contains("unresolvable CDI device example.com/gpu=d7",
            Assert.Throws<DeviceException>(() => edits.Apply(config, ["example.com/gpu=d7"], runtimeDoesIt: false)).Message,
            StringComparison.Ordinal);
        edits.Apply(config, ["example.com/gpu=d1"], runtimeDoesIt: true);
        Assert.Equal("example.com/gpu=d1", Assert.Single(config.CDIDevices).Name);
    }

    public void Dispose() => _descriptions.Delete(recursive: true);

    private async Task<TestPlugin> StartAsync(KubeletFixture kubelet)
    {
        string registry = Path.Combine(kubelet.Services.Options.RootDir, "plugins_registry");
        Directory.CreateDirectory(registry);
        PluginInfo info = new() { Type = "DRAPlugin", Name = Driver };
        info.SupportedVersions.Add("v1.DRAPlugin");
        TestPlugin plugin = new(Path.Combine(registry, "gpu.sock"), info, new()
        {
            ["/k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin/NodePrepareResources"] = body =>
            {
                Claim claim = NodePrepareResourcesRequest.Parser.ParseFrom(body).Claims.Single();
                _calls.Enqueue("prepare " + claim.Name);
                NodePrepareResourcesResponse answer = new();
                answer.Claims[claim.Uid] = new NodePrepareResourceResponse();
                return answer;
            },
            ["/k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin/NodeUnprepareResources"] = body =>
            {
                Claim claim = NodeUnprepareResourcesRequest.Parser.ParseFrom(body).Claims.Single();
                _calls.Enqueue("unprepare " + claim.Name);
                NodeUnprepareResourcesResponse answer = new();
                answer.Claims[claim.Uid] = new NodeUnprepareResourceResponse();
                return answer;
            },
        }, static _ => "");
        await plugin.StartAsync();
        return plugin;
    }
}
