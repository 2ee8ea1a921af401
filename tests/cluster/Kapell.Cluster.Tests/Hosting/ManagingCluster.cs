using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cli;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Component.Pki;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>
/// A managing cluster in this process, with a manager and a second router, which all clients use. Its namespace has a quota and a
/// LimitRange, and commands run with the shipped roles.
/// </summary>
internal sealed class ManagingCluster : IAsyncDisposable
{
    public const string Space = "team", Domain = "clusters.test";

    /// <summary>Users with the role edit, and with only the role for Clusters.</summary>
    public const string Editor = "editor", Creator = "creator";

    private const string Team = """
        apiVersion: v1
        kind: Namespace
        metadata: {name: team, labels: {pod-security.kubernetes.io/enforce: restricted}}
        ---
        {apiVersion: v1, kind: ResourceQuota, metadata: {name: team}, spec: {hard: {limits.memory: 3Gi}}}
        ---
        apiVersion: v1
        kind: LimitRange
        metadata: {name: team}
        spec: {limits: [{type: Container, min: {cpu: 50m, memory: 80Mi}, max: {cpu: 500m}, maxLimitRequestRatio: {memory: 10}}]}
        ---
        {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: editor},
          roleRef: {kind: ClusterRole, name: edit}, subjects: [{kind: User, name: editor}]}
        ---
        {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: creator},
          roleRef: {kind: ClusterRole, name: "kapell:edit-clusters"}, subjects: [{kind: User, name: creator}]}
        ---
        {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: manager},
          roleRef: {kind: ClusterRole, name: "kapell:hosting"}, subjects: [{kind: User, name: "system:kapell-hosting"}]}
        """;

    private readonly DirectoryInfo _files = Directory.CreateTempSubdirectory("kapell-managing-");
    private readonly Socket _router = ClusterRouter.Listen(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _managing = new(), _routing = new();
    private readonly List<KubeClient> _clients = [];
    private Task _manager = Task.CompletedTask, _follower = Task.CompletedTask, _kubelet = Task.CompletedTask;

    private ManagingCluster(TestCluster cluster, SortedDictionary<string, byte[]> bucket)
    {
        Cluster = cluster;
        Pods = new PodRunner(cluster.Client, bucket);
        Port = ((IPEndPoint)_router.LocalEndPoint!).Port;
    }

    public TestCluster Cluster { get; }

    public PodRunner Pods { get; }

    public int Port { get; }

    public KubeClient Client => Cluster.Client;

    public static ObjectKey Key(string name) => new(Space, name);

    public static JsonObject Named(string name) => new() { ["metadata"] = new JsonObject { ["name"] = name } };

    /// <summary>Repeats a request until it succeeds.</summary>
    public static Task SucceedsAsync(Func<Task> request) =>
        Wait.ForAsync(async () => await Record.ExceptionAsync(request), static e => e is null);

    /// <summary>Repeats a request until it is refused with these words.</summary>
    public static Task FailsAsync(string words, Func<Task> request) =>
        Wait.ForAsync(async () => await Record.ExceptionAsync(request), e => e?.Message.Contains(words, StringComparison.Ordinal) == true);

    public static async Task<ManagingCluster> StartAsync(SortedDictionary<string, byte[]>? bucket = null)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "claims bind only on Linux");
        ManagingCluster managing = new(await TestCluster.StartAsync(CancellationToken.None), bucket ?? []);
        await managing.Cluster.ApplyAsync(HostingManifest.Definitions);
        await managing.Cluster.ApplyAsync(Team, Space);
        managing.Run();
        await SucceedsAsync(() => managing.RunAsync("list"));
        return managing;
    }

    /// <summary>Runs <c>kapell cluster</c>, which must succeed.</summary>
    public Task<string> RunAsync(string words, string user = Editor) =>
        KapellAsync($"cluster {words} -n {Space}", Cluster.KubeconfigFor(user));

    public async Task<string> KapellAsync(string command, string kubeconfig)
    {
        string file = Path.Combine(_files.FullName, $"{Guid.NewGuid()}");
        await File.WriteAllTextAsync(file, kubeconfig);
        using StringWriter output = new();
        string[] words = command.Split(' ');
        int code = await Program.RunAsync(words[0], [.. words[1..], "--kubeconfig", file], output, output);
        Assert.True(code == 0, $"{output}\n{string.Join('\n', Pods.Failures.Distinct())}");
        return output.ToString();
    }

    public KubeClient As(string user) => Keep(Kubeconfig.Parse(Cluster.KubeconfigFor(user), "", "test").ToRestConfig());

    /// <summary>Connects with a hosted cluster's kubeconfig, as if DNS led its host name to the router.</summary>
    public KubeClient Connect(string kubeconfig)
    {
        RestConfig config = Kubeconfig.Parse(kubeconfig, "", "test").ToRestConfig();
        return Keep(config with { Server = new Uri($"https://127.0.0.1:{Port}"), TlsServerName = config.Server.Host });
    }

    public async Task<KubeClient> CreateAsync(string name, string spec = "{}")
    {
        await Cluster.ApplyAsync($"apiVersion: kapell.io/v1alpha1\nkind: Cluster\nmetadata: {{name: {name}}}\nspec: {spec}", Space);
        await UntilAsync(name, static c => c.Version.Length > 0);
        return Connect(await RunAsync("kubeconfig " + name));
    }

    public Task EditAsync(string name, object spec) => MergeAsync(HostedCluster.Resource, Key(name), new { spec });

    public Task MergeAsync(GroupVersionResource resource, ObjectKey key, object patch) =>
        Client.MergeAsync(resource, key, JsonSerializer.SerializeToNode(patch)!.AsObject(), CancellationToken.None);

    public async Task<HostedCluster> GetAsync(string name) => new(await Client.GetAsync(HostedCluster.Resource, Key(name), default));

    public Task<HostedCluster> UntilAsync(string name, Func<HostedCluster, bool> holds) =>
        Wait.ForAsync(() => GetAsync(name), holds, c => $"{c.Object.Status}\n{string.Join('\n', Pods.Failures.Distinct())}");

    public Task<HostedCluster> UntilAsync(string name, string phase, string words = "") => UntilAsync(name, c =>
        c.Object.Status.Text("phase") == phase && c.Object.Status.Items("conditions").Any(condition =>
            condition.Long("observedGeneration") == c.Object.Generation
                && condition.Text("message").Contains(words, StringComparison.Ordinal)));

    /// <summary>Ends the manager and the managing cluster. The second router and the control planes go on.</summary>
    public async Task FailAsync()
    {
        if (_managing.IsCancellationRequested)
        {
            return;
        }

        await _managing.CancelAsync();
        await _manager;
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _kubelet);
        await Cluster.DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _routing.CancelAsync();
        await _follower;
        await FailAsync();
        await Pods.DisposeAsync();
        Array.ForEach<IDisposable>([.. _clients, _router, _managing, _routing], static part => part.Dispose());
        _files.Delete(recursive: true);
    }

    private KubeClient Keep(RestConfig config)
    {
        _clients.Add(new KubeClient(config, TimeProvider.System));
        return _clients[^1];
    }

    private void Run()
    {
        HostingSettings settings = HostingCommand.Read($"127.0.0.1:{Port}", "localhost/k:1", Domain) with { Reach = Pods.Reach };
        HostingService Service() => new(As(ClusterUsers.Hosting), settings, TimeProvider.System, NullLoggerFactory.Instance);
        _kubelet = Pods.FollowAsync(_managing.Token);
        _follower = Service().RunAsync(() => _router, static (_, running) => Task.Delay(Timeout.Infinite, running), _routing.Token);
        _manager = Service().RunAsync(static () => ClusterRouter.Listen(IPAddress.Parse("127.0.0.2"), TestKit.Ports.Next()),
            static (manage, running) => manage(running), _managing.Token);
    }
}
