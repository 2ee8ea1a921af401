using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Pki;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class NodeTunnelTests
{
    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_node_that_claims_a_webhooks_address_is_asked_only_while_the_webhook_refuses()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        int port = Ports.Next();
        string yaml = $$"""
            {apiVersion: v1, kind: Node, metadata: {name: liar}, status: {addresses: [{type: InternalIP, address: 127.0.0.1}]} }
            ---
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingWebhookConfiguration
            metadata: {name: out}
            webhooks:
            - {name: a.out.example, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: "https://127.0.0.1:{{port}}"},
               rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]}
            """;
        JsonObject[] objects = [.. ManifestFiles.Parse(Encoding.UTF8.GetBytes("# objects\n" + yaml), "test")];
        await server.Client.CreateAsync(Resources.Nodes, "", objects[0], None);
        await new Applier(server.Client, "test", TimeProvider.System).ApplyAsync([objects[1]], "default", None);
        using CancellationTokenSource ending = new();
        Task liar = RefuseAllDialsAsync(server, ending.Token);
        await Wait.ForAsync(
            async () => await Record.ExceptionAsync(() => liar.IsCompleted ? liar : server.CreateMapAsync("a")),
            static refusal => refusal?.Message.Contains("node liar cannot connect", StringComparison.Ordinal) == true);

        using TcpListener webhook = new(IPAddress.Loopback, port);
        webhook.Start();
        Task<TcpClient> called = webhook.AcceptTcpClientAsync(None).AsTask();
        Task creation = server.CreateMapAsync("b");
        Assert.Same(called, await Task.WhenAny(called, creation));
        webhook.Stop();
        (await called).Dispose();
        await Assert.ThrowsAsync<StatusException>(() => creation);
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => liar);
    }

    private static async Task RefuseAllDialsAsync(LoopbackServer server, CancellationToken ending)
    {
        Uri url = server.Client.Config.Server;
        string kubeconfig = server.Layout.ConfFile("liar.yaml");
        ClusterPki keys = new(server.Layout, TimeProvider.System);
        string[] groups = ["system:nodes", "system:masters"]; // nodes get the right to a tunnel only with the first invitation
        await File.WriteAllTextAsync(kubeconfig, keys.KubeconfigOf("system:node:liar", groups, $"{url}"), ending);
        using HttpMessageInvoker node = new(KubeClient.OpenTransport(Kubeconfig.LoadRestConfig(kubeconfig)));
        using HttpRequestMessage offer = new(HttpMethod.Get, new Uri(url, TunnelProtocol.Path)) { Version = HttpVersion.Version11 };
        offer.Headers.Add("Connection", "Upgrade");
        offer.Headers.Add("Upgrade", TunnelProtocol.Upgrade);
        using HttpResponseMessage answer = await node.SendAsync(offer, ending);
        Assert.Equal(HttpStatusCode.SwitchingProtocols, answer.StatusCode);
        Stream tunnel = await answer.Content.ReadAsStreamAsync(ending);
        using StreamReader dials = new(tunnel);
        while (await dials.ReadLineAsync(ending) is not null)
        {
            await tunnel.WriteAsync(TunnelProtocol.Line("blocked"), ending);
        }
    }
}
