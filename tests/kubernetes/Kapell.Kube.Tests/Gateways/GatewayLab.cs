using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;
using Kapell.Machinery;
using Kapell.Network.Ingress;
using Kapell.Testing;
using Kapell.TestKit;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>
/// An API server, <c>kapell ingress</c> and echo backends on loopback. The definitions have the Gateway API's names, but no schema. With
/// KAPELL_GATEWAY_KUBECONFIG, as <c>tests/upstream/gateway</c> sets it, that cluster and its controller take their place.
/// </summary>
internal sealed class GatewayLab : IAsyncDisposable
{
    public const int PortCount = 200;

    // The API server refuses loopback endpoints. The ingress reads this address through a proxy that replaces it.
    private const string StandIn = "192.0.2.77";
    private static readonly string[] Kinds =
        ["GatewayClass", "Gateway", "HTTPRoute", "GRPCRoute", "TLSRoute", "ReferenceGrant", "BackendTLSPolicy"];

    private readonly CancellationTokenSource _stop = new();
    private readonly List<Task<int>> _ingresses = [];
    private readonly IngressPort _proxy;
    private TestCluster? _cluster;
    private KubeClient? _asIngress;

    public GatewayLab()
    {
        (Backends, _proxy) = (new(Address), new(new(IPAddress.Loopback, 0), null, ProxyAsync, TimeProvider.System));
        FirstPort = IsForeign ? 21000 : Ports.Consecutive(PortCount + 2) + 2;
    }

    public static bool IsForeign => Setting("KUBECONFIG") is not null;

    public static string Controller => Setting("CONTROLLER") ?? GatewayPlan.Controller;

    public static IPAddress Address => IPAddress.Parse(Setting("ADDRESS") ?? "127.0.0.1");

    public static string EndpointAddress => Setting("ADDRESS") ?? StandIn;

    /// <summary>The value of <c>--ingress-class</c>.</summary>
    public string[] Classes { get; init; } = [];

    public int FirstPort { get; }

    public (int Http, int Https) IngressPorts => IsForeign ? (80, 443) : (FirstPort - 2, FirstPort - 1);

    public EchoBackends Backends { get; }

    public KubeClient Client { get; private set; } = null!;

    /// <summary>The method and URL of each request that an ingress has sent to the API server.</summary>
    public ConcurrentQueue<string> Requests { get; } = [];

    public static GroupVersionResource ResourceOf(string kind)
    {
        string plural = kind.ToLowerInvariant() switch
        {
            [.. var stem, 'y'] when kind != "Gateway" => stem + "ies",
            [.., 's'] and var name => name + "es",
            var name => name + "s"
        };
        return new(kind switch
        {
            "Ingress" => "networking.k8s.io",
            "EndpointSlice" => "discovery.k8s.io",
            "CustomResourceDefinition" => "apiextensions.k8s.io",
            _ => Kinds.Contains(kind) ? GatewayInput.Group : "",
        }, "v1", plural);
    }

    /// <summary>Polls until <paramref name="check"/> returns null. Returns its last complaint if that takes too long.</summary>
    public static async Task<string?> UntilAsync(Func<Task<string?>> check)
    {
        TimeSpan patience = TimeSpan.FromSeconds(int.Parse(Setting("SECONDS") ?? "120", null));
        try
        {
            return await Wait.ForAsync(check, static complaint => complaint is null, within: patience);
        }
        catch (TimeoutException e)
        {
            return e.Message;
        }
    }

    public async Task StartAsync()
    {
        await Backends.OpenAsync();
        if (Setting("KUBECONFIG") is { } foreign)
        {
            Client = new KubeClient(Kubeconfig.LoadRestConfig(foreign), TimeProvider.System);
            return;
        }

        _cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, _stop.Token);
        Client = _cluster.CreateClient();
        using ClusterClient admin = new(new ClusterLayout(Path.GetDirectoryName(_cluster.KubeconfigPath)!), "ca", "super-admin",
            _cluster.Server.Port);
        Assert.Null(await ClusterIngress.EnsureAsync(admin, Classes, _stop.Token));
        _asIngress = new(Kubeconfig.Parse(_cluster.KubeconfigFor(ClusterUsers.Ingress), "", "").ToRestConfig(), TimeProvider.System);
        Assert.Null(await _proxy.OpenAsync(_stop.Token));
        await File.WriteAllTextAsync(_cluster.KubeconfigPath + ".ingress", $$"""
            clusters: [{name: a, cluster: {server: 'http://127.0.0.1:{{_proxy.Number}}'} }]
            contexts: [{name: a, context: {cluster: a} }]
            current-context: a
            """, _stop.Token);
        StartIngress("127.0.0.1");
    }

    /// <param name="address">The address that the server publishes. All servers try to listen on 127.0.0.1.</param>
    public void StartIngress(string address) => _ingresses.Add(IngressCommand.RunAsync(
        [$"--kubeconfig={_cluster!.KubeconfigPath}.ingress", "--bind-address=127.0.0.1", $"--http-port={IngressPorts.Http}",
            $"--https-port={IngressPorts.Https}", $"--node-ip={address}", "--beside-other-servers", "--reserved-ports=3379",
            $"--ingress-class={string.Join(',', Classes)}"],
        TimeProvider.System, 1, NullLoggerFactory.Instance, Console.Out, _stop.Token));

    /// <summary>Installs the definitions, and the GatewayClass <c>test</c>.</summary>
    public async Task InstallAsync()
    {
        foreach (string kind in IsForeign ? [] : Kinds)
        {
            await _cluster!.ApplyAsync($$"""
                apiVersion: apiextensions.k8s.io/v1
                kind: CustomResourceDefinition
                metadata: {name: {{ResourceOf(kind).Resource}}.{{GatewayInput.Group}}, annotations: {api-approved.kubernetes.io: unapproved} }
                spec:
                  group: {{GatewayInput.Group}}
                  scope: {{(kind == "GatewayClass" ? "Cluster" : "Namespaced")}}
                  names: {kind: {{kind}}, plural: {{ResourceOf(kind).Resource}} }
                  versions: [{name: v1, served: true, storage: true, subresources: {status: {} },
                    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true} } }]
                """, _stop.Token);
        }

        await ApplyAsync("GatewayClass", new("", "test"), $"spec: {{controllerName: {Controller}}}");
    }

    /// <param name="fields">YAML in flow style.</param>
    public Task<KubeObject> ApplyAsync(string kind, ObjectKey key, string fields, string metadata = "", string subresource = "")
    {
        GroupVersionResource resource = ResourceOf(kind);
        KubeObject o = YamlObject.Of(
            $"{{apiVersion: {(resource.Group + "/v1").TrimStart('/')}, kind: {kind}, metadata: {{name: {key.Name}, {metadata}}}, "
                + $"{fields}}}");
        return Client.PatchAsync(resource, key, PatchKind.Apply, o,
            new RequestOptions { FieldManager = "test", Force = true, Subresource = subresource }, _stop.Token);
    }

    /// <summary>Creates the Service of an echo backend, with the ports 80 and 81 (HTTP/2).</summary>
    public async Task ServeAsync(string space, string name)
    {
        int port = Backends.Ports[name].Number;
        await ApplyAsync("Service", new(space, name),
            "spec: {clusterIP: None, ports: [{name: web, port: 80}, {name: h2, port: 81, appProtocol: kubernetes.io/h2c}]}");
        await ApplyAsync("EndpointSlice", new(space, name),
            $"addressType: IPv4, ports: [{{name: web, port: {port}}}, {{name: h2, port: {port}}}], "
            + $"endpoints: [{{addresses: [{EndpointAddress}], conditions: {{ready: true}}}}]",
            $"labels: {{kubernetes.io/service-name: {name}}}");
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        int[] codes = await Task.WhenAll(_ingresses);
        await _proxy.DisposeAsync();
        await Backends.DisposeAsync();
        Client?.Dispose();
        _asIngress?.Dispose();
        await (_cluster?.DisposeAsync() ?? default);
        _stop.Dispose();
        Assert.All(codes, static code => Assert.Equal(0, code));
    }

    private static string? Setting(string name) => Environment.GetEnvironmentVariable("KAPELL_GATEWAY_" + name);

    private async Task ProxyAsync(HttpContext context)
    {
        (HttpRequest got, CancellationToken aborted) = (context.Request, context.RequestAborted);
        Requests.Enqueue($"{got.Method} {got.Path}{got.QueryString}");
        using HttpRequestMessage request = new(HttpMethod.Parse(got.Method), $"{got.Path}{got.QueryString}"[1..]);
        if (got.ContentType is { } type)
        {
            request.Content = new StreamContent(got.Body) { Headers = { { "Content-Type", type } } };
        }

        using HttpResponseMessage response = await _asIngress!.SendAsync(request, aborted);
        (context.Response.StatusCode, context.Response.ContentType) = ((int)response.StatusCode, "application/json");
        await context.Response.Body.FlushAsync(aborted);
        using StreamReader lines = new(await response.Content.ReadAsStreamAsync(aborted));
        while (await lines.ReadLineAsync(aborted) is { } line)
        {
            await context.Response.WriteAsync(line.Replace(StandIn, "127.0.0.1", StringComparison.Ordinal) + "\n", aborted);
        }
    }
}
