using System.Net.Http.Headers;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Controllers;
using Kapell.Kube.Tests.Server;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.TestKit;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Runs the scheduler from its command line, with a configuration file, against an API server on loopback.</summary>
internal sealed class SchedulerRun : IAsyncDisposable
{
    private const string Pods = "/api/v1/namespaces/default/pods";
    private readonly CancellationTokenSource _stopping = new();
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-scheduler-");
    private readonly TestPort _port;
    private readonly HttpClient _http;
    private readonly StringWriter _output = new();
    private Task<int> _running = Task.FromResult(0);
    private readonly List<Task<int>> _others = [];

    private SchedulerRun(TestPort port)
    {
        _port = port;
        _http = port.Client(null);
        _http.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", "admin");
    }

    /// <summary>Starts the API server and the scheduler.</summary>
    /// <param name="settings">A KubeSchedulerConfiguration without its apiVersion and kind.</param>
    /// <param name="nodes">The nodes to create, each with 2 CPUs.</param>
    public static async Task<SchedulerRun> StartAsync(string settings, params string[] nodes)
    {
        SchedulerRun run = new(await TestPort.StartAsync());
        await run.UntilAsync("/readyz", static _ => true);
        await run.SendAsync(HttpMethod.Post, "/api/v1/namespaces/default/serviceaccounts", """{"metadata":{"name":"default"}}""");
        foreach (string node in nodes)
        {
            await run.SendAsync(HttpMethod.Post, "/api/v1/nodes",
                $$$$"""{"metadata":{"name":"{{{{node}}}}","labels":{"kubernetes.io/hostname":"{{{{node}}}}"}}}""");
            await run.SendAsync(HttpMethod.Patch, "/api/v1/nodes/" + node, """{"spec":{"taints":null}}""");
            await run.SendAsync(HttpMethod.Patch, $"/api/v1/nodes/{node}/status",
                """{"status":{"allocatable":{"cpu":"2","memory":"4Gi","pods":"10"}}}""");
        }

        string authority = Path.Combine(run._folder.FullName, "ca"), kubeconfig = Path.Combine(run._folder.FullName, "kubeconfig"),
            file = Path.Combine(run._folder.FullName, "settings");
        await File.WriteAllTextAsync(authority, run._port.Authority.Pem);
        await File.WriteAllTextAsync(kubeconfig, $$"""
            clusters: [{name: c, cluster: {server: '{{run._http.BaseAddress}}', certificate-authority: '{{authority}}'} }]
            users: [{name: u, user: {token: admin} }]
            contexts: [{name: x, context: {cluster: c, user: u} }]
            current-context: x
            """);
        await File.WriteAllTextAsync(file,
            $"apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nclientConnection: {{kubeconfig: "
                + $"{kubeconfig}}}\n{settings}");
        run._running = SchedulerCommand.RunAsync(["--config", file], TimeProvider.System, 1, NullLoggerFactory.Instance, run._output,
            run._stopping.Token);
        return run;
    }

    /// <summary>Starts controllers beside the scheduler.</summary>
    public void StartControllers(params string[] names) =>
        Start(ControllerManagerCommand.RunAsync, "--leader-elect=false", "--controllers=" + string.Join(',', names));

    /// <summary>Starts another component, which ends with the scheduler.</summary>
    public void Start(Func<IReadOnlyList<string>, TimeProvider, ulong, ILoggerFactory, TextWriter, CancellationToken, Task<int>> component,
        params string[] flags) =>
        _others.Add(component(["--kubeconfig", FileOf("kubeconfig"), .. flags], TimeProvider.System, (ulong)_others.Count + 2,
            NullLoggerFactory.Instance, _output, _stopping.Token));

    /// <summary>Returns the path of a temporary file that is deleted after the test.</summary>
    public string FileOf(string name) => Path.Combine(_folder.FullName, name);

    public Task<JsonObject> AddPodAsync(string name, string spec) => SendAsync(HttpMethod.Post, Pods, KubeObject.From(YamlObject.Of(
        $"{{metadata: {{name: {name}}}, spec: {spec}}}").ToNode()).Root.GetRawText());

    public Task<JsonObject> PodAsync(string name, Func<JsonObject, bool> holds) => UntilAsync($"{Pods}/{name}", holds);

    public async Task<string> NodeOfAsync(string pod) =>
        (await PodAsync(pod, static p => p["spec"].Text("nodeName").Length > 0))["spec"].Text("nodeName");

    public async Task<JsonObject> SendAsync(HttpMethod method, string path, string body)
    {
        using StringContent content = new(body, Encoding.UTF8,
            method == HttpMethod.Patch ? "application/merge-patch+json" : "application/json");
        using HttpRequestMessage request = new(method, path) { Content = content };
        using HttpResponseMessage answer = await _http.SendAsync(request, TestContext.Current.CancellationToken);
        string text = await answer.Content.ReadAsStringAsync(TestContext.Current.CancellationToken);
        Assert.True(answer.IsSuccessStatusCode, $"{method} {path}: {text}");
        return JsonNode.Parse(text)!.AsObject();
    }

    /// <summary>Polls a path until the response meets the condition.</summary>
    public async Task<JsonObject> UntilAsync(string path, Func<JsonObject, bool> holds)
    {
        string last = "";
        return (await Wait.ForAsync(ReadAsync, found => found is not null && holds(found), _ => last, what: path))!;

        async Task<JsonObject?> ReadAsync()
        {
            Assert.False(_running.IsCompleted && _output.ToString().Length > 0, _output.ToString());
            using HttpResponseMessage answer = await _http.GetAsync(path, TestContext.Current.CancellationToken);
            last = await answer.Content.ReadAsStringAsync(TestContext.Current.CancellationToken);
            if (!answer.IsSuccessStatusCode)
            {
                return null;
            }

            return last.StartsWith('{') ? JsonNode.Parse(last)!.AsObject() : [];
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running;
        await Task.WhenAll(_others);
        await _port.DisposeAsync();
        _http.Dispose();
        _output.Dispose();
        _stopping.Dispose();
        _folder.Delete(recursive: true);
    }
}
