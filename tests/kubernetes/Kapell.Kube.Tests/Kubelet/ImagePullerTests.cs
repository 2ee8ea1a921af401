using System.Text;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[Collection(nameof(SteppedTime))]
public sealed class ImagePullerTests
{
    [Theory]
    [InlineData("new", "old new")]
    [InlineData("mirror", "old new spare mirror")]
    public async Task Every_matching_pull_secret_and_then_the_mirrors_login_is_tried_until_one_is_accepted(string known, string asked)
    {
        await using FileStream logins = new(Path.GetTempFileName(), FileMode.Open, FileAccess.Write, FileShare.ReadWrite, 0,
            FileOptions.DeleteOnClose);
        logins.Write("""{"auths":{"mirror.example":{"username":"mirror","password":"x"}}}"""u8);
        TestObjects objects = new();
        foreach (string user in (string[])["old", "new", "spare"])
        {
            string config = $$$$"""{"auths":{"r.example":{"username":"{{{{user}}}}","password":"x"}}}""";
            objects.Set(Resources.Secrets, user,
                $$$"""{"metadata":{"name":"{{{user}}}"},"data":{".dockerconfigjson":"{{{Convert.ToBase64String(Encoding.UTF8.GetBytes(config))}}}"}}""");
        }

        SteppedClock clock = new();
        Registry registry = new(known);
        using CriClient cri = new(registry, "registry", clock);
        using TestFolder root = new();
        ImagePuller Puller(bool verifies = true) => new(
            cri, new KubeletEvents(null, "n1", new TestLog()), objects, new CredentialProviders([], new(""), clock, new TestLog()),
            new KubeletOptions
            {
                NodeName = "n1", RootDir = root.Path, PodLogsDir = "", RuntimeEndpoint = "", RegistryAuthFiles = [logins.Name],
                VerifiesPulls = verifies,
            }, clock);
        static Task<Image> EnsureAsync(ImagePuller puller, Pod pod) =>
            puller.EnsureAsync(pod, pod.Containers[0], new PodSandboxConfig(), TestContext.Current.CancellationToken);
        Pod pod = PodFixtures.Pod("""
            {"imagePullSecrets":[{"name":"old"},{"name":"new"},{"name":"spare"}],"containers":[{"name":"a","image":"r.example/app:1"}]}
            """);
        Image image = await EnsureAsync(Puller(), pod);
        Assert.Equal("r.example/app:1", image.Id);

        // Each puller stands for a restarted kubelet. Only an image that needed a Secret is closed to other namespaces.
        static Pod Elsewhere(string secrets) => new(KubeObject.From(JsonNode.Parse($$"""
            {"metadata":{"namespace":"stranger","name":"a","uid":"b"},
             "spec":{"imagePullSecrets":[{{secrets}}],"containers":[{"name":"a","image":"r.example/app:1"}]} }
            """)!.AsObject()));
        Pod stranger = Elsewhere("");
        await EnsureAsync(Puller(), Elsewhere("""{"name":"new"}"""));
        await EnsureAsync(Puller(), pod);
        await EnsureAsync(Puller(verifies: false), stranger);
        Assert.Equal(asked.Split(' '), registry.Asked);
        Assert.Equal(known != "mirror", await Record.ExceptionAsync(() => EnsureAsync(Puller(), stranger)) is StartException);
    }

    [Fact]
    public async Task The_back_off_of_a_removed_pod_is_forgotten()
    {
        await using KubeletFixture kubelet = new(new Kapell.Kubelet.Simulation.SimulationRules().ForImage("busybox", "pull-error=denied"));
        Pod pod = PodFixtures.Simple();
        async Task<string> ReasonAsync() => (await Assert.ThrowsAsync<StartException>(() => kubelet.Services.Runtime.StartContainerAsync(
            pod, pod.Containers[0], RuntimePod.Nothing, "", new(), [], new Dictionary<string, string>(),
            TestContext.Current.CancellationToken))).Reason;
        Assert.Equal(("ErrImagePull", "ImagePullBackOff"), (await ReasonAsync(), await ReasonAsync()));
        kubelet.Agent.Update(KubeletFixture.Deleted(pod));
        kubelet.Agent.Remove(pod.Uid);
        await kubelet.Clock.UntilAsync(() => !kubelet.Agent.Pods.Any());
        Assert.Equal("ErrImagePull", await ReasonAsync());
    }

    /// <summary>A fake runtime whose registry accepts only one user.</summary>
    private sealed class Registry(string known) : UnaryInvoker
    {
        private Image? _image;

        public List<string> Asked { get; } = [];

        protected override Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
            TRequest request)
        {
            object answer = request switch
            {
                PullImageRequest pull => Pull(pull),
                ListImagesRequest => new ListImagesResponse(),
                _ => new ImageStatusResponse { Image = _image },
            };
            return Task.FromResult((TResponse)answer);
        }

        private PullImageResponse Pull(PullImageRequest request)
        {
            Asked.Add(request.Auth?.Username ?? "mirror"); // containerd falls back on the login in its own configuration
            if (Asked[^1] != known)
            {
                throw new RpcException(new Grpc.Core.Status(StatusCode.Unknown, "401 Unauthorized"));
            }

            _image = new Image { Id = request.Image.Image };
            return new PullImageResponse { ImageRef = _image.Id };
        }
    }
}
