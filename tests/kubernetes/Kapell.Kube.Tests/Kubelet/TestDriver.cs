using System.Collections.Concurrent;
using Google.Protobuf;
using Kapell.Kubelet.Csi.V1;
using Kapell.Kubelet.Plugins.Registration;
using Ability = Kapell.Kubelet.Csi.V1.NodeServiceCapability.Types.RPC.Types.Type;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>A small CSI driver on a real socket. Its volumes are folders: publishing one writes the kubelet's request to a file.</summary>
internal sealed class TestDriver : IAsyncDisposable
{
    public const string Name = "folders.example.com";
    private readonly TestPlugin _plugin;

    private TestDriver(string socket)
    {
        NodeGetCapabilitiesResponse abilities = new();
        abilities.Capabilities.Add(
            new NodeServiceCapability { Rpc = new NodeServiceCapability.Types.RPC { Type = Ability.StageUnstageVolume } });
        Topology place = new();
        place.Segments["example.com/rack"] = "r1";
        _plugin = new TestPlugin(socket, new PluginInfo { Type = "CSIPlugin", Name = Name }, new()
        {
            ["/csi.v1.Node/NodeGetInfo"] = _ => new NodeGetInfoResponse { NodeId = "id-1", AccessibleTopology = place },
            ["/csi.v1.Node/NodeGetCapabilities"] = _ => abilities,
            ["/csi.v1.Node/NodeStageVolume"] = body => Do(NodeStageVolumeRequest.Parser.ParseFrom(body), static r => $"stage {r.VolumeId}",
                new NodeStageVolumeResponse()),
            ["/csi.v1.Node/NodeUnstageVolume"] = body => Do(NodeUnstageVolumeRequest.Parser.ParseFrom(body),
                static r => $"unstage {r.VolumeId}", new NodeUnstageVolumeResponse()),
            ["/csi.v1.Node/NodePublishVolume"] = body =>
            {
                NodePublishVolumeRequest request = NodePublishVolumeRequest.Parser.ParseFrom(body);
                Directory.CreateDirectory(request.TargetPath);
                File.WriteAllText(Path.Combine(request.TargetPath, "said"),
                    string.Join('\n', request.VolumeContext.Concat(request.Secrets).Select(static c => $"{c.Key}={c.Value}")));
                return Do(request, static r => $"publish {r.VolumeId}", new NodePublishVolumeResponse());
            },
            ["/csi.v1.Node/NodeUnpublishVolume"] = body =>
            {
                NodeUnpublishVolumeRequest request = NodeUnpublishVolumeRequest.Parser.ParseFrom(body);
                Directory.Delete(request.TargetPath, recursive: true);
                return Do(request, static r => $"unpublish {r.VolumeId}", new NodeUnpublishVolumeResponse());
            },
        }, path => path.EndsWith("Volume", StringComparison.Ordinal) ? Fault : "");
    }

    /// <summary>The calls that the driver has received, in order.</summary>
    public ConcurrentQueue<string> Calls { get; } = new();

    /// <summary>If not empty, every volume call fails with this message.</summary>
    public string Fault { get; set; } = "";

    public static async Task<TestDriver> StartAsync(string registry)
    {
        Directory.CreateDirectory(registry);
        TestDriver driver = new(Path.Combine(registry, "d-reg.sock"));
        await driver._plugin.StartAsync();
        return driver;
    }

    public ValueTask DisposeAsync() => _plugin.DisposeAsync();

    private IMessage Do<T>(T request, Func<T, string> call, IMessage answer)
    {
        Calls.Enqueue(call(request));
        return answer;
    }
}
