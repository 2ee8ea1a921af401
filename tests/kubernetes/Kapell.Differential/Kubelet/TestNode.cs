using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Kubelet;

/// <summary>
/// One side's kubelet on containerd. Each has an API server of its own, so that names and addresses are the same on both sides. Both API
/// servers are Kapell's, so that only the kubelets differ.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class TestNode(Side side) : IAsyncDisposable
{
    private const string Namespace = "/api/v1/namespaces/shop";
    private const UnixFileMode Everybody = (UnixFileMode)0x1FF;
    private static readonly string Data = Checkout.PathOf("tests/kubernetes/Kapell.Differential/Data/kubelet");
    private readonly TestFolder _folder = new();
    private ControlPlane? _plane;
    private TestProcess? _machine;
    private NamespaceRelay? _relay;

    private ApiClient Client => _plane!.Client;

    /// <summary>The lines of a file in <c>Data/kubelet</c>, without blank lines and comments.</summary>
    public static IEnumerable<string> DataLines(string file) =>
        File.ReadLines(Path.Combine(Data, file)).Where(static line => line is [not '#', ..]);

    public async Task StartAsync(string images)
    {
        _plane = await ControlPlane.StartAsync(Side.Kapell);
        string[] kubelet = side == Side.Upstream ? [Programs.Upstream("kubelet"), ControlPlane.GatesFlag] : [Programs.Kapell, "kubelet"];
        _machine = TestProcess.Start("bash", [$"{Data}/node.sh", "supervise", images, .. kubelet, $"--kubeconfig={_plane.Kubeconfig}"],
            folder: _folder.Path, name: $"node-{side}");
        await _machine.UntilAsync(() => Task.FromResult(File.Exists(_folder.PathOf("booted"))));
        _relay = new NamespaceRelay(File.ReadLines(_folder.PathOf("pid")).Single(), new Uri(_plane.Url).Port);

        (await Client.SendAsync("POST", "/api/v1/namespaces", GeneratedPod.Yaml("metadata: {name: shop}"))).Expect();
        foreach (string[] words in DataLines("objects.txt").Select(static line => line.Split(' ', 2)))
        {
            (await Client.SendAsync("POST", $"{Namespace}/{words[0]}", GeneratedPod.Yaml(words[1]))).Expect();
        }

        await CreateClaimAsync();
        await _machine.UntilAsync(IsReadyAsync);
    }

    public async Task<JsonObject?> LabelsAsync() => (await Client.GetAsync("/api/v1/nodes/node")).Expect().Object("metadata", "labels");

    public async Task<bool> IsValidAsync(JsonObject pod)
    {
        Answer answer = await Client.SendAsync("POST", $"{Namespace}/pods?dryRun=All&fieldValidation=Strict", pod);
        Assert.True(answer.Code is 201 or 422, answer.ToString());
        return answer.IsSuccess;
    }

    public async Task CreateAsync(string name, IEnumerable<string> traits)
    {
        Directory.CreateDirectory(ReportsOf(name)).UnixFileMode = Everybody;
        (await Client.SendAsync("POST", $"{Namespace}/pods", GeneratedPod.Of(name, traits))).Expect();
    }

    public async Task DeleteAsync(string name) => (await Client.SendAsync("DELETE", $"{Namespace}/pods/{name}")).Expect();

    public async Task ReleaseAsync(string name) => (await Client.SendAsync(
        "PATCH", $"{Namespace}/pods/{name}", GeneratedPod.Yaml("metadata: {finalizers: null}"), ApiClient.MergePatch)).Expect();

    public async Task<PodObservation> ObserveAsync(string name)
    {
        JsonObject pod = (await Client.GetAsync($"{Namespace}/pods/{name}")).Expect();
        JsonObject warnings = (await Client.GetAsync($"{Namespace}/events?fieldSelector=type=Warning,involvedObject.name={name}")).Expect();
        return new PodObservation(pod, warnings.Items("items"), ReportsOf(name));
    }

    public async ValueTask DisposeAsync()
    {
        using (_folder)
        await using (_plane)
        await using (_relay)
        await using (_machine)
        {
            if (_machine is not null)
            {
                await _machine.StopAsync();
            }
        }
    }

    /// <summary>Creates the claim <c>data</c> on a local volume. No controller runs that would bind it.</summary>
    private async Task CreateClaimAsync()
    {
        const string Claims = $"{Namespace}/persistentvolumeclaims";
        Directory.CreateDirectory(_folder.PathOf("disk"));
        JsonObject claim = (await Client.SendAsync("POST", Claims, GeneratedPod.Yaml("""
            metadata: {name: data}
            spec: {volumeName: disk, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
            """))).Expect();
        (await Client.SendAsync("POST", "/api/v1/persistentvolumes", GeneratedPod.Yaml($$"""
            metadata: {name: disk}
            spec:
              local: {path: /run/node/disk}
              capacity: {storage: 1Mi}
              accessModes: [ReadWriteOnce]
              claimRef: {namespace: shop, name: data, uid: {{claim.Object("metadata").Text("uid")}} }
              nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]} }
            """))).Expect();
        claim["status"] = GeneratedPod.Yaml("phase: Bound\ncapacity: {storage: 1Mi}");
        (await Client.SendAsync("PUT", $"{Claims}/data/status", claim)).Expect();
    }

    private string ReportsOf(string pod) => _folder.PathOf($"out/{pod}");

    private async Task<bool> IsReadyAsync() => (await Client.GetAsync("/api/v1/nodes/node")).Body.Object("status").Items("conditions")
        .Any(static condition => condition.Text("type") == "Ready" && condition.Text("status") == "True");
}
