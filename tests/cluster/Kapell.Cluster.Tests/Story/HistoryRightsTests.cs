using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cli;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.Asking;
using Kapell.Story.History;
using Kapell.Testing;
using Xunit;
using Wait = Kapell.TestKit.Wait;

namespace Kapell.Cluster.Tests.Story;

/// <summary>Tests the history behind a running API server, as administrators and tenants use it.</summary>
public sealed class HistoryRightsTests(HistoryRightsTests.Running cluster) : IClassFixture<HistoryRightsTests.Running>
{
    private const string Rbac = "/apis/rbac.authorization.k8s.io/v1";

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_tenant_sees_nothing_of_an_earlier_namespace_with_the_same_name()
    {
        await NamespaceAsync("reused");
        await CreateAsync("/api/v1/namespaces/reused/configmaps", """{"metadata":{"name":"old"},"data":{"k":"theirs"}}""");
        ObjectWrite old = await WriteAsync("reused", "old", "created");
        await SendAsync(HttpMethod.Delete, "/api/v1/namespaces/reused/configmaps/old");
        await SendAsync(HttpMethod.Delete, "/api/v1/namespaces/reused");
        await SendAsync(HttpMethod.Put, "/api/v1/namespaces/reused/finalize", """{"metadata":{"name":"reused"},"spec":{}}""");
        await Wait.UntilAsync(async () => (await SendAsync(HttpMethod.Get, "/api/v1/namespaces/reused")).StartsWith("404",
            StringComparison.Ordinal));
        await TenantAsync("reused", "carol", "\"get\",\"list\"");
        await CreateAsync("/api/v1/namespaces/reused/configmaps", """{"metadata":{"name":"new"}}""");
        await WriteAsync("reused", "new", "created");

        string past = $"/kapell/at/{old.At.ToUnixTimeMilliseconds()}/api/v1/namespaces/reused/configmaps";
        Assert.Contains("theirs", await GetAsync(past), StringComparison.Ordinal);
        foreach (string path in (string[])[past, "/kapell/history/writes", "/kapell/history/writes?related=" + old.Uid,
            "/kapell/history/writes?namespace=reused&resource=configmaps&name=old"])
        {
            Assert.Matches("(?s)^200 (?!.*(theirs|\"old\"))", await GetAsync(path, "carol"));
        }

        Assert.StartsWith("404", await GetAsync(past + "/old", "carol"), StringComparison.Ordinal);
        Assert.Contains("\"name\":\"new\"", await GetAsync("/kapell/history/writes", "carol"), StringComparison.Ordinal);
        Assert.StartsWith("403", await GetAsync("/kapell/writers", "carol"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_past_needs_list_and_the_limit_counts_only_what_the_caller_may_see()
    {
        await TenantAsync("getter", "dave", "\"get\"");
        await TenantAsync("lister", "erin", "\"list\"");
        foreach (string ns in (string[])["lister", "getter"])
        {
            await CreateAsync($"/api/v1/namespaces/{ns}/configmaps", """{"metadata":{"name":"mine"}}""");
        }

        long at = (await WriteAsync("getter", "mine", "created")).At.ToUnixTimeMilliseconds();
        Assert.Matches("^403 .*permission to list", await GetAsync($"/kapell/at/{at}/api/v1/namespaces/getter/configmaps/mine", "dave"));
        Assert.Equal("200 ", await GetAsync("/kapell/history/writes", "dave"));
        Assert.Matches("^200 .*\"namespace\":\"lister\".*\"reason\":\"\"", await GetAsync("/kapell/history/writes?limit=1", "erin"));
        Assert.StartsWith("405", await GetAsync($"/kapell/at/{at}/apis/metrics.k8s.io/v1beta1/nodes"), StringComparison.Ordinal);
        Assert.Matches("^410 .*does not record endpoints", await GetAsync($"/kapell/at/{at}/api/v1/endpoints"));
    }

    [Theory]
    [InlineData("secrets", "\"stringData\":{\"password\":\"VALUE\",\"same\":\"x\"}", "data.password")]
    [InlineData("serviceaccounts", "\"imagePullSecrets\":[{\"name\":\"VALUE\"}]", "imagePullSecrets")]
    public async Task Secrets_and_encrypted_resources_are_recorded_without_values(string resource, string content, string changed)
    {
        string Body(string value) => $$"""
            {"metadata":{"name":"login","labels":{"a":"hunter"},"annotations":{"tool.example/copy":"hunter"} },{{content}} }
            """.Replace("VALUE", value, StringComparison.Ordinal);
        await NamespaceAsync(resource);
        string path = $"/api/v1/namespaces/{resource}/{resource}";
        await CreateAsync(path, Body("hunter1"));
        await SendAsync(HttpMethod.Put, path + "/login", Body("hunter2"));
        ObjectWrite write = await WriteAsync(resource, "login", "changed");
        Assert.Equal([new FieldChange(changed, null, "(changed)") { Hidden = "changed" }], write.Changes);
        Assert.Matches("^200 .*not-recorded", await GetAsync($"/kapell/at/{write.At.ToUnixTimeMilliseconds()}{path}"));

        string[] documents = [];
        await Wait.UntilAsync(async () =>
        {
            // A large object fills the block, which is then written at once.
            await CreateAsync($"/api/v1/namespaces/{resource}/configmaps",
                $$"""{"metadata":{"generateName":"filler"},"data":{"k":"{{new string('x', 100_000)}}"} }""");
            documents = [.. HistoryFile.All(cluster.Layout.History)
                .SelectMany(static f => f.Blocks(long.MaxValue, static _ => true, static _ => { }))
                .SelectMany(b => b.Read(null, r => r.Uid == write.Uid)).Select(static r => Encoding.UTF8.GetString(r.Document.Span))];
            return documents.Length == 2;
        });
        Assert.DoesNotMatch("hunter|aHVudGVy", string.Concat(documents));
    }

    [Fact]
    public async Task Reads_of_the_history_are_in_the_audit_log_with_their_own_path()
    {
        await TenantAsync("audited", "frank", "\"list\"");
        string past = $"/kapell/at/{TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds()}/api/v1/namespaces/audited/";
        string[] paths = ["/kapell/history/writes?namespace=audited", past + "configmaps", past + "secrets"];
        foreach (string path in paths.Prepend("/api/v1/namespaces/audited/configmaps"))
        {
            await GetAsync(path, "frank");
        }

        JsonNode[] events = [];
        await Wait.UntilAsync(async () =>
        {
            string log = await File.ReadAllTextAsync(ClusterAudit.LogFile(cluster.Layout), Token);
            events = [.. log.Split('\n').SkipLast(1).Select(static l => JsonNode.Parse(l)!)
                .Where(static e => (string?)e["impersonatedUser"]?["username"] == "frank")];
            return events.Length >= paths.Length;
        });
        Assert.Equal(paths.Order(), events.Select(static e => (string)e["requestURI"]!).Order());
        Assert.Equal(2, events.Count(static e => e["annotations"]?["history.kapell.io/at"] is not null));
    }

    [Fact]
    public async Task A_kind_outside_the_preferred_version_of_its_group_is_recorded()
    {
        foreach ((string kind, string version) in ((string, string)[])[("stable", "v1"), ("early", "v1alpha1")])
        {
            await CreateAsync("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", $$"""
                {"metadata":{"name":"{{kind}}s.example.com"},"spec":{"group":"example.com","scope":"Namespaced",
                  "names":{"plural":"{{kind}}s","kind":"X{{kind}}"},
                  "versions":[{"name":"{{version}}","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"} } }] } }
                """);
        }

        await Wait.UntilAsync(async () => (await SendAsync(HttpMethod.Post, "/apis/example.com/v1alpha1/namespaces/default/earlys",
            """{"apiVersion":"example.com/v1alpha1","kind":"Xearly","metadata":{"name":"bird"}}""")).StartsWith("201",
                StringComparison.Ordinal));
        Assert.Equal("earlys", (await WriteAsync("default", "bird", "created")).Resource);
    }

    [Theory]
    [InlineData("why")]
    [InlineData("changes")]
    public async Task A_field_can_neither_drive_the_terminal_nor_add_a_line(string command)
    {
        await NamespaceAsync(command);
        string path = $"/api/v1/namespaces/{command}/configmaps";
        await CreateAsync(path, """{"metadata":{"name":"odd"}}""");
        await SendAsync(HttpMethod.Put, path + "/odd",
            """{"metadata":{"name":"odd"},"data":{"k":"\u001b[2J\u009b\u202e\nnext: forged"}}""");
        await WriteAsync(command, "odd", "changed");
        using StringWriter output = new();
        Assert.Equal(0, await Program.RunAsync(command, ["--kubeconfig", cluster.Layout.Kubeconfig, "-n", command,
            command == "why" ? "--history" : "--all", "configmap/odd"], output, output));
        Assert.Contains(@"data.k \u001b[2J\u009b\u202e next: forged", output.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Changes_tells_a_refusal_from_a_quiet_namespace()
    {
        await TenantAsync("quiet", "gina", "\"list\"");
        string kubeconfig = Path.Combine(cluster.Layout.DataDir, "gina.kubeconfig");
        await File.WriteAllTextAsync(kubeconfig, cluster.KubeconfigOf("gina"), Token);
        async Task<string> ChangesAsync(params string[] args)
        {
            using StringWriter output = new();
            return $"{await Program.RunAsync("changes", ["--kubeconfig", kubeconfig, .. args], output, output)} {output}";
        }

        Assert.Matches("^1 .*forbidden: .* any resource in the namespace default", await ChangesAsync("-n", "default"));
        Assert.Matches("^1 .*forbidden: .* secrets in the namespace quiet", await ChangesAsync("-n", "quiet", "secret/a"));
        Assert.StartsWith("0 ", await ChangesAsync("-n", "quiet", "configmap/none"), StringComparison.Ordinal);
        Assert.StartsWith("0 ", await ChangesAsync("-n", "quiet"), StringComparison.Ordinal);
    }

    private async Task TenantAsync(string ns, string user, string verbs)
    {
        await NamespaceAsync(ns);
        await CreateAsync($"{Rbac}/namespaces/{ns}/roles",
            $$"""{"metadata":{"name":"r"},"rules":[{"apiGroups":[""],"resources":["configmaps"],"verbs":[{{verbs}}]}]}""");
        await CreateAsync($"{Rbac}/namespaces/{ns}/rolebindings", $$"""
            {"metadata":{"name":"r"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"Role","name":"r"},
              "subjects":[{"kind":"User","name":"{{user}}"}]}
            """);
        string probe = $"/api/v1/namespaces/{ns}/configmaps{(verbs.Contains("get", StringComparison.Ordinal) ? "/none" : "")}";
        await Wait.UntilAsync(async () => !(await GetAsync(probe, user)).StartsWith("403", StringComparison.Ordinal));
    }

    private Task NamespaceAsync(string name) => CreateAsync("/api/v1/namespaces", $$"""{"metadata":{"name":"{{name}}"} }""");

    private async Task<ObjectWrite> WriteAsync(string ns, string name, string deed)
    {
        ObjectWrite? write = null;
        await Wait.UntilAsync(async () =>
            (write = (await new HistoryClient(cluster.Client).AskAsync(new HistoryQuery { Namespace = ns, Name = name }, Token))
            .Writes.LastOrDefault(w => w.Deed == deed)) is not null);
        return write!;
    }

    /// <summary>Creates an object. Admission may still hold a deleted namespace of the same name for a moment.</summary>
    private async Task CreateAsync(string path, string json)
    {
        string answer = "";
        await Wait.UntilAsync(async () =>
            !(answer = await SendAsync(HttpMethod.Post, path, json)).Contains("being terminated", StringComparison.Ordinal));
        Assert.StartsWith("201", answer, StringComparison.Ordinal);
    }

    private Task<string> GetAsync(string path, string user = "") => SendAsync(HttpMethod.Get, path, user: user);

    /// <returns>The status code and the body.</returns>
    private async Task<string> SendAsync(HttpMethod method, string path, string? json = null, string user = "")
    {
        using HttpRequestMessage request = new(method, new Uri(path, UriKind.Relative));
        request.Content = json is null ? null : new StringContent(json, Encoding.UTF8, "application/json");
        if (user.Length > 0)
        {
            request.Headers.Add("Impersonate-User", user);
        }

        using HttpResponseMessage answer = await cluster.Client.SendAsync(request, Token);
        return $"{(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync(Token)}";
    }

    /// <summary>A store, an API server that also encrypts service accounts, and the history.</summary>
    public sealed class Running : IAsyncLifetime
    {
        private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-rights-");
        private readonly Ports _ports = new(4);
        private ClusterHost _host = null!; // set by InitializeAsync

        internal ClusterLayout Layout => new(Path.Combine(_folder.FullName, "a"));

        internal KubeClient Client { get; private set; } = null!;

        internal string KubeconfigOf(string user) => _host.KubeconfigOf(user, []);

        public async ValueTask InitializeAsync()
        {
            Directory.CreateDirectory(Path.GetDirectoryName(Layout.PkiFile("encryption.yaml"))!);
            await File.WriteAllTextAsync(Layout.PkiFile("encryption.yaml"), $$"""
                apiVersion: apiserver.config.k8s.io/v1
                kind: EncryptionConfiguration
                resources:
                - resources: [secrets, serviceaccounts]
                  providers: [{aesgcm: {keys: [{name: one, secret: "{{Convert.ToBase64String(new byte[32])}}"}] } }]
                """, Token);
            ClusterOptions options = ClusterOptions.OnLoopback(Layout.DataDir, "one") with
            {
                Durable = false, SecurePort = _ports.Numbers[0], EtcdPort = _ports.Numbers[1], EtcdPeerPort = _ports.Numbers[2],
                KubeletPort = _ports.Numbers[3], Disabled = [.. ClusterOptions.Parts.Except(["history"])],
                HistorySocket = Path.Combine(_folder.FullName, "socket"),
            };
            _host = new ClusterHost(options, new NoNodes(), TimeProvider.System, TextWriter.Null);
            await _host.StartAsync(Token);
            Client = new KubeClient(Kubeconfig.LoadRestConfig(Layout.Kubeconfig), TimeProvider.System);
            await Wait.UntilAsync(() => Task.FromResult(HistoryFile.All(Layout.History) is [{ Complete: not null }]));
        }

        public async ValueTask DisposeAsync()
        {
            Client.Dispose();
            await _host.DisposeAsync();
            _ports.Dispose();
            _folder.Delete(recursive: true);
        }
    }
}
