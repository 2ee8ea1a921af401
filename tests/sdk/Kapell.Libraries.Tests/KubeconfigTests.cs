using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class KubeconfigTests(KubeconfigTests.Shared shared) : IClassFixture<KubeconfigTests.Shared>, IDisposable
{
    private const string V1 = "client.authentication.k8s.io/v1";
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-kubeconfig-").FullName;
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero));

    private int Runs => File.ReadAllLines(Path.Combine(_folder, "runs")).Length;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task The_token_of_a_plugin_is_cached_until_a_401_or_its_expiry()
    {
        using KubeClient client = new(WithPlugin(), _time);
        Answer(new() { ["token"] = "wrong" });
        Assert.Equal(401, (await Assert.ThrowsAsync<StatusException>(() => WhoAsync(client))).Code);

        Answer(new() { ["token"] = await TokenAsync("one"), ["expirationTimestamp"] = "2030-01-01T01:00:00Z" });
        Assert.All(await Task.WhenAll(WhoAsync(client), WhoAsync(client), WhoAsync(client)), static who => Assert.EndsWith(":one", who));
        Answer(new() { ["token"] = await TokenAsync("two") });
        Assert.EndsWith(":one", await WhoAsync(client));
        _time.Advance(TimeSpan.FromHours(1));
        Assert.EndsWith(":two", await WhoAsync(client));
        Assert.Equal(3, Runs);

        string[] seen = File.ReadLines(Path.Combine(_folder, "runs")).First().Split('|');
        Assert.Equal(["a b", "value"], seen[..2]);
        Assert.Equal(shared.Cluster.Server, new Uri(JsonNode.Parse(seen[2])!["spec"]!["cluster"].Text("server")));
    }

    [Fact]
    public async Task A_slow_login_outlasts_the_request_that_began_it()
    {
        using KubeClient client =
            new(WithPlugin("""cd "${0%/*}"; echo >>runs; until [ -e answer.done ]; do sleep 0.05; done; cat answer"""), _time);
        using CancellationTokenSource impatient = new();
        Task first = client.GetPathAsync("/version", impatient.Token);
        await shared.Cluster.UntilAsync(() => Task.FromResult(Runs), static runs => runs == 1);
        await impatient.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        Answer(new() { ["token"] = await TokenAsync("slow") });
        Write("answer.done", "");
        Assert.EndsWith(":slow", await WhoAsync(client));
        Assert.Equal(1, Runs);
    }

    [Fact]
    public async Task A_child_of_the_plugin_may_keep_its_output_open()
    {
        // The child ends when the test's folder is deleted.
        using KubeClient client = new(WithPlugin("""cd "${0%/*}"; while [ -e answer ]; do sleep 0.1; done & cat answer"""), _time);
        Answer(new() { ["token"] = await TokenAsync("parent") });
        Assert.EndsWith(":parent", await WhoAsync(client).WaitAsync(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task A_new_certificate_of_a_plugin_gets_new_connections()
    {
        using KubeClient client = new(WithPlugin(), _time);
        foreach (string user in new[] { "jane", "joe", "jim" })
        {
            string[] words = shared.Cluster.KubeconfigFor(user).Split(null);
            string Pem(string field) => Encoding.ASCII.GetString(Convert.FromBase64String(words[Array.IndexOf(words, field) + 1]));
            Answer(new()
            {
                ["clientCertificateData"] = Pem("client-certificate-data:"), ["clientKeyData"] = Pem("client-key-data:"),
                ["expirationTimestamp"] = _time.GetUtcNow().AddHours(1),
            });
            Assert.Equal(user, await WhoAsync(client));
            _time.Advance(TimeSpan.FromHours(1));
        }
    }

    [Theory]
    [InlineData("echo 'log in first' >&2; exit 3", "failed with exit code 3: log in first")]
    [InlineData("echo secret", "printed no JSON object")]
    [InlineData("""echo '{"apiVersion": "v1", "kind": "ExecCredential"}'""", "printed no ExecCredential of " + V1)]
    [InlineData($$"""echo '{"apiVersion": "{{V1}}", "kind": "ExecCredential"}'""", "neither a valid token nor a client certificate")]
    [InlineData("yes", "printed 1 MiB or more")]
    [InlineData(null, "is not installed: ask your admin")]
    public async Task A_failed_plugin_is_named_with_its_reason(string? script, string reason)
    {
        using KubeClient client = new(WithPlugin(script), _time);
        Assert.EndsWith(reason, (await Assert.ThrowsAsync<HttpRequestException>(() => WhoAsync(client))).Message);
    }

    [Fact]
    public async Task Requests_go_through_the_proxy_of_the_cluster()
    {
        TaskCompletionSource<string> asked = new();
        using Forwarder proxy = new(shared.Cluster.Server.Port, async stream =>
        {
            StreamReader head = new(stream);
            asked.TrySetResult((await head.ReadLineAsync())!);
            while (await head.ReadLineAsync() is { Length: > 0 })
            {
            }

            await stream.WriteAsync("HTTP/1.1 200 OK\r\n\r\n"u8.ToArray());
        });
        using KubeClient client = new(Config($"token: {await TokenAsync("proxied")}", $", proxy-url: '{proxy.Url}'"), _time);
        Assert.EndsWith(":proxied", await WhoAsync(client));
        Assert.True(asked.Task.IsCompleted);
        Assert.StartsWith($"CONNECT {shared.Cluster.Server.Authority} ", await asked.Task);
        Assert.Contains("proxy-url: must be a URL", Assert.Throws<KubeconfigException>(() => Config("", ", proxy-url: 'ftp://a'")).Message);
    }

    [Fact]
    public void The_files_of_KUBECONFIG_are_merged_and_the_first_of_a_name_wins()
    {
        string[] files =
        [
            Path.Combine(_folder, "missing"), "", Write("empty", ""),
            Write("a/config", "{contexts: [{name: c, context: {cluster: k, user: u, namespace: mine}}]}"),
            Write("b/config", "{current-context: c, users: [{name: u, user: {tokenFile: token}}]}"),
            Write("c/config", "{current-context: d, clusters: [{name: k, cluster: {server: 'https://a'}}], users: [{name: u, user: {}}]}"),
        ];
        RestConfig config = ClusterConfig.Find(name => name == "KUBECONFIG" ? string.Join(':', files) : null, _folder, _folder);
        Assert.Equal(("a", "mine", Path.Combine(_folder, "b/token")), (config.Server.Host, config.Namespace, config.BearerTokenFile));
    }

    private static async Task<string> WhoAsync(KubeClient client) => (await client.CreateAsync(
        new("authentication.k8s.io", "v1", "selfsubjectreviews"), "",
        new JsonObject { ["apiVersion"] = "authentication.k8s.io/v1", ["kind"] = "SelfSubjectReview" }, default))
        .Status.Get("userInfo").Text("username");

    private async Task<string> TokenAsync(string account)
    {
        await shared.Cluster.ApplyAsync($"{{apiVersion: v1, kind: ServiceAccount, metadata: {{name: {account}}}}}");
        JsonObject request = new() { ["apiVersion"] = "authentication.k8s.io/v1", ["kind"] = "TokenRequest", ["spec"] = new JsonObject() };
        return (await shared.Cluster.CreateClient().CreateAsync(Resources.ServiceAccounts, new("default", account), request,
            RequestOptions.For("token"), default)).Status.Text("token");
    }

    private void Answer(JsonObject status) =>
        Write("answer", new JsonObject { ["apiVersion"] = V1, ["kind"] = "ExecCredential", ["status"] = status }.ToJsonString());

    // The shell reads the script: running a file that was just written can fail with ETXTBSY while other tests start processes.
    private RestConfig WithPlugin(string? script = """cd "${0%/*}"; echo "$1|$NAME|$KUBERNETES_EXEC_INFO" >>runs; cat answer""") => Config(
        $"exec: {{apiVersion: {V1}, command: {(script is null ? "./missing" : "sh")}, args: ['{Write("plugin", script ?? "")}', a b], "
        + "env: [{name: NAME, value: value}], provideClusterInfo: true, interactiveMode: IfAvailable, installHint: ask your admin}");

    private RestConfig Config(string user, string cluster = "")
    {
        Write("ca.crt", shared.Cluster.CreateClient().Config.Authorities!.ExportCertificatePems());
        return Kubeconfig.LoadRestConfig(Write("config", $$$"""
            current-context: c
            contexts: [{name: c, context: {cluster: k, user: u}}]
            clusters: [{name: k, cluster: {server: '{{{shared.Cluster.Server}}}', certificate-authority: ca.crt {{{cluster}}} }}]
            users: [{name: u, user: { {{{user}}} }}]
            """));
    }

    private string Write(string name, string text)
    {
        string path = Path.Combine(_folder, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text);
        return path;
    }

    public sealed class Shared : IAsyncLifetime
    {
        public TestCluster Cluster { get; private set; } = null!;

        public async ValueTask InitializeAsync() => Cluster = await TestCluster.StartAsync(new() { ApiServerOnly = true });

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
