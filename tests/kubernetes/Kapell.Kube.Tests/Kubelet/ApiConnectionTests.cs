using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Certificates;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>
/// Tests TLS bootstrap and certificate rotation against an API server that issues ten-hour certificates and reports its caller.
/// </summary>
[Collection(nameof(SteppedTime))]
public sealed class ApiConnectionTests : IAsyncDisposable
{
    private readonly ScratchFolder _folder = new();
    private readonly SteppedClock _clock = new();
    private readonly TestLog _log = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Task> _running = [];
    private readonly System.Collections.Concurrent.ConcurrentQueue<string> _askers = [];
    private volatile string _verdict = "Approved";

    public ApiConnectionTests() => _folder.Write("bootstrap.conf", """
        current-context: c
        clusters: [{name: c, cluster: {server: "https://192.0.2.1:6443"}}]
        contexts: [{name: c, context: {cluster: c, user: u}}]
        users: [{name: u, user: {token: join}}]
        """);

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_running)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _stop.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_token_gets_the_first_certificate_and_each_certificate_the_next()
    {
        _verdict = "Down";
        using ApiConnection api = Start(rotates: true);
        using KubeClient client = api.NewClient(limited: false);
        await _clock.PassAsync(TimeSpan.FromSeconds(5));
        await Assert.ThrowsAsync<HttpRequestException>(() => WhoAsync(client));
        _verdict = "Denied";
        await _clock.UntilAsync(() => _log.Has("is Denied"));
        Assert.False(File.Exists(_folder["kubelet.conf"]));
        _verdict = "Approved";
        await _clock.UntilAsync(() => _log.Has("holds a new certificate"));

        X509Certificate2 first = Stored();
        Assert.Equal("CN=system:node:n1, O=system:nodes", first.Subject);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(_folder["pki/kubelet-client-current.pem"]));
        Assert.Equal(first.Thumbprint, await WhoAsync(client));
        await _clock.PassAsync(TimeSpan.FromHours(6.5));
        Assert.Equal(["join"], _askers);
        await _clock.PassAsync(TimeSpan.FromHours(3));
        Assert.Equal(["join", first.Thumbprint], _askers);
        Assert.NotEqual(first.Thumbprint, Stored().Thumbprint);
        Assert.Equal(Stored().Thumbprint, await WhoAsync(client));
    }

    [Fact]
    public async Task Without_rotation_only_an_expired_certificate_is_replaced_at_a_start()
    {
        using ApiConnection first = Start(rotates: false);
        await _clock.UntilAsync(() => _log.Has("holds a new certificate"));
        using ApiConnection second = Start(rotates: false);
        await _clock.PassAsync(TimeSpan.FromHours(11));
        Assert.Equal(["join"], _askers);
        using ApiConnection third = Start(rotates: false);
        await _clock.UntilAsync(() => Stored().NotAfter > _clock.GetUtcNow());
        Assert.Equal(["join", "join"], _askers);
    }

    [Fact]
    public void Without_either_kubeconfig_the_error_names_both()
    {
        File.Delete(_folder["bootstrap.conf"]);
        Assert.Matches("kubelet.conf.*bootstrap.conf", Assert.Throws<KubeconfigException>(() => Start(rotates: true)).Message);
    }

    private static async Task<string> WhoAsync(KubeClient client) =>
        (await client.GetAsync(Resources.Nodes, new ObjectKey("", "n1"), default)).Name;

    private X509Certificate2 Stored() => Kubeconfig.LoadRestConfig(_folder["kubelet.conf"]).ClientCertificate!;

    private ApiConnection Start(bool rotates)
    {
        ApiAccess access = new()
        {
            Kubeconfig = _folder["kubelet.conf"], BootstrapKubeconfig = _folder["bootstrap.conf"], CertificateDir = _folder["pki"],
            RotatesCertificate = rotates,
        };
        ApiConnection api = new(access, "n1", config => new Server(this, config), _clock, new Prng(1), _log);
        _running.Add(api.RunAsync(_stop.Token));
        return api;
    }

    private sealed class Server(ApiConnectionTests test, RestConfig config) : HttpMessageHandler
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            string who = request.Headers.Authorization?.Parameter ?? config.ClientCertificate!.Thumbprint, verdict = test._verdict;
            JsonObject answer = new() { ["metadata"] = new JsonObject { ["name"] = who } };
            if (verdict == "Down")
            {
                throw new HttpRequestException("connection refused");
            }

            if (request.Method == HttpMethod.Post)
            {
                JsonNode spec = JsonNode.Parse(await request.Content!.ReadAsStringAsync(cancellationToken))!["spec"]!;
                Assert.Equal("kubernetes.io/kube-apiserver-client-kubelet", spec.Text("signerName"));
                answer["status"] = new JsonObject
                {
                    ["conditions"] = new JsonArray(new JsonObject { ["type"] = verdict }),
                    ["certificate"] = verdict == "Approved" ? Sign(spec.Text("request"), who) : "",
                };
            }

            return new HttpResponseMessage(HttpStatusCode.OK) { Content = new StringContent(answer.ToJsonString()) };
        }

        private string Sign(string request, string who)
        {
            test._askers.Enqueue(who);
            using ECDsa authority = ECDsa.Create();
            DateTimeOffset now = test._clock.GetUtcNow();
            using X509Certificate2 signed = CertificateRequest
                .LoadSigningRequestPem(Encoding.ASCII.GetString(Convert.FromBase64String(request)), HashAlgorithmName.SHA256)
                .Create(new X500DistinguishedName("CN=ca"), X509SignatureGenerator.CreateForECDsa(authority), now, now.AddHours(10), [1]);
            return Convert.ToBase64String(Encoding.ASCII.GetBytes(signed.ExportCertificatePem()));
        }
    }
}
