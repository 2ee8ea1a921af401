using System.Buffers.Text;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Tenants;
using Kapell.Component.Pki;
using Kapell.Core.Nodes;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Xunit;
using static Kapell.Cluster.Tests.Hosting.ManagingCluster;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>Tests how people and their applications get into a hosted cluster, and into no other.</summary>
[Collection(nameof(ManagingCluster))]
public sealed class HostedTeamTests
{
    private static readonly CancellationToken None = CancellationToken.None;

    [Fact]
    public async Task People_get_roles_by_kubeconfig_or_OIDC_and_a_rotation_revokes_the_kubeconfigs()
    {
        using ECDsa signer = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using CertificateAuthority authority = CertificateAuthority.Create("ca", signer, TimeProvider.System);
        await using WebApplication issuer = await StartIssuerAsync(authority, signer.ExportParameters(false).Q);
        string issuerUrl = issuer.Urls.Single();
        await using ManagingCluster host = await StartAsync();
        await host.Client.AnnotateAsync(Resources.Namespaces, new("", Space), EgressRelay.Annotation, new Uri(issuerUrl).Authority, None);
        KubeClient admin = await host.CreateAsync("a", JsonSerializer.Serialize(new
        {
            history = true,
            oidc = new { issuerUrl, clientId = "a", certificateAuthority = authority.Certificate.ExportCertificatePem() },
            apiServer = new
            {
                admissionPlugins = (string[])["AlwaysPullImages", "DenyServiceExternalIPs", "PodNodeSelector", "PodTolerationRestriction"],
                betaApis = true,
                eventTtlMinutes = 1,
                maxRequestsInflight = 50,
                maxMutatingRequestsInflight = 50,
                requestTimeoutSeconds = 600,
                serviceAccountTokenMaxHours = 1,
            },
        }));
        await ApplyAsync(admin, "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: a, image: 'a:1'}]}");

        string kubeconfig = await host.RunAsync("kubeconfig a --user alice --role view --ttl 1h");
        Assert.Contains($"server: https://a.team.{Domain}:{host.Port}\n", kubeconfig, StringComparison.Ordinal);
        Assert.DoesNotContain("tls-server-name", kubeconfig, StringComparison.Ordinal);
        KubeClient alice = host.Connect(kubeconfig);
        Assert.True(alice.Config.ClientCertificate!.NotAfter <= TimeProvider.System.GetUtcNow().AddHours(1));
        await SucceedsAsync(async () => Assert.Equal("Always",
            (await alice.GetAsync(Resources.Pods, new("default", "web"), None)).Spec.Items("containers").Single().Text("imagePullPolicy")));
        await FailsAsync("\"alice\" cannot list", () => alice.ListAsync(Resources.Secrets, "default", None));
        string direct = kubeconfig.Replace($"a.team.{Domain}:{host.Port}", $"127.0.0.1:{host.Pods.Running.Single().Ports.Api}");
        await SucceedsAsync(async () =>
        {
            // The history may begin after the cluster is Ready, and so after the pod's creation.
            await admin.AnnotateAsync(Resources.Pods, new("default", "web"), "a.example/edit", $"{Guid.NewGuid()}", None);
            Assert.Contains("web", await host.KapellAsync("changes", direct), StringComparison.Ordinal);
        });

        object claims = new { iss = issuerUrl, aud = "a", sub = "bob", groups = "system:masters", exp = 4_000_000_000 };
        using KubeClient bob =
            new(admin.Config with { ClientCertificate = null, BearerToken = Token(signer, claims) }, TimeProvider.System);
        await FailsAsync("\"oidc:bob\" cannot list", () => bob.ListAsync(Resources.Secrets, "default", None));

        await host.RunAsync("sleep a");
        Assert.Contains("stay valid", await host.RunAsync("rotate a"), StringComparison.Ordinal);
        await FailsAsync("revoked", () => alice.ListAsync(Resources.Pods, "default", None));
        await FailsAsync("revoked", () => admin.ListAsync(Resources.Pods, "default", None));
        Assert.Single((await host.Connect(await host.RunAsync("kubeconfig a")).ListAsync(Resources.Pods, "default", None)).Items);

        // The status is as a manager with another domain has left it.
        JsonObject moved = new() { ["status"] = new JsonObject { ["dnsName"] = $"a.team.old.{Domain}" } };
        KubeClient former = host.Connect((await host.RunAsync("kubeconfig a")).Replace(Domain, "old." + Domain, StringComparison.Ordinal));
        await host.Client.PatchAsync(HostedCluster.Resource, Key("a"), PatchKind.Merge, moved, RequestOptions.For("status"), None);
        await host.UntilAsync("a", static c => c.Object.Status.Text("dnsName") == $"a.team.{Domain}");
        await SucceedsAsync(() => former.ListAsync(Resources.Pods, "default", None));
    }

    [Fact]
    public async Task Applications_are_reached_under_allotted_names_and_ports_and_tenants_stay_apart()
    {
        using Kapell.Testing.Ports allotted = new(1);
        int port = allotted.Numbers[0];
        await using ManagingCluster host = await StartAsync();
        await host.Client.AnnotateAsync(Resources.Namespaces, new("", Space), Allotments.Annotation, $"a=shop.test,a={port}", None);
        KubeClient a = await host.CreateAsync("a", "{expose: true}");
        TenantSettings first = host.Pods.Running.Single();
        KubeClient b = await host.CreateAsync("b", "{expose: true, nodeGroups: [{name: a, kind: Simulated, min: 1, max: 1}]}");
        using KubeClient stranger = new(b.Config with { ClientCertificate = a.Config.ClientCertificate }, TimeProvider.System);
        await FailsAsync("Unauthorized", () => stranger.ListAsync(Resources.Secrets, "", None));

        string shop = $$"""
            apiVersion: networking.k8s.io/v1
            kind: Ingress
            metadata: {name: shop}
            spec: {rules: [{host: shop.test}], defaultBackend: {service: {name: shop, port: {number: {{port}} } } } }
            ---
            {apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {type: LoadBalancer, ports: [{port: {{port}} }]} }
            ---
            {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shop, labels: {kubernetes.io/service-name: shop} },
              addressType: IPv4, ports: [{port: 80}], endpoints: [{addresses: [192.0.2.7]}]}
            """;
        await ApplyAsync(a, shop);
        await ApplyAsync(b, shop);
        object[] addresses = [new { type = "InternalIP", address = "192.0.2.7" }];
        object node = new { metadata = new { name = "one" }, status = new { addresses } };
        await a.CreateAsync(Resources.Nodes, "", JsonSerializer.SerializeToNode(node)!, None);
        using CancellationTokenSource ending = new();
        Task tunnel = PlayNodeAsync(first, ending.Token);

        using HttpClient browser = new(new SocketsHttpHandler
        {
            UseProxy = false,
            SslOptions = { RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null },
        });
        Task AnswersAsync(HttpStatusCode code, string url, string name) => SucceedsAsync(async () =>
        {
            using HttpRequestMessage request = new(HttpMethod.Get, url) { Headers = { Host = name, ConnectionClose = true } };
            using HttpResponseMessage response = await browser.SendAsync(request, None);
            Assert.Equal(code, response.StatusCode);
        });
        await AnswersAsync(HttpStatusCode.Accepted, $"http://127.0.0.1:{host.Port}", "shop.test");
        await AnswersAsync(HttpStatusCode.Accepted, $"https://127.0.0.1:{host.Port}", $"www.a.team.{Domain}");
        await AnswersAsync(HttpStatusCode.Accepted, $"http://127.0.0.1:{port}", "any.test");
        await AnswersAsync(HttpStatusCode.NotFound, $"http://127.0.0.1:{host.Port}", "other.test");
        await AnswersAsync(HttpStatusCode.BadGateway, $"http://127.0.0.1:{host.Port}", $"www.b.team.{Domain}"); // b has no such node

        // The ingress sees the visitor's address, and not that of the pod's own relay.
        const string AllowList = "nginx.ingress.kubernetes.io/allowlist-source-range";
        await a.AnnotateAsync(new("networking.k8s.io", "v1", "ingresses"), new("default", "shop"), AllowList, "127.0.0.1", None);
        await SucceedsAsync(async () =>
        {
            using TcpClient other = new(new IPEndPoint(IPAddress.Parse("127.0.0.9"), 0));
            await other.ConnectAsync(IPAddress.Loopback, host.Port, None);
            await other.Client.SendAsync("GET / HTTP/1.1\r\nHost: shop.test\r\nX-Forwarded-For: 127.0.0.1\r\n\r\n"u8.ToArray(), None);
            Assert.Equal("HTTP/1.1 403 Forbidden", await new StreamReader(other.GetStream()).ReadLineAsync(None));
        });
        await AnswersAsync(HttpStatusCode.Accepted, $"http://127.0.0.1:{host.Port}", "shop.test");
        await Wait.ForAsync(() => a.GetAsync(Resources.Services, new("default", "shop"), None),
            s => s.Status.Get("loadBalancer").Has("ingress"));
        await Wait.ForAsync(() => b.GetAsync(Resources.Services, new("default", "shop"), None),
            static s => s.Status.Items("conditions").Any(static c => c.Text("reason") == "Refused"));
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => tunnel);

        ListOptions unrouted = new() { FieldSelector = "reason=HostNotServed" };
        await Wait.ForAsync(() => b.ListAsync(Resources.Events, "default", unrouted, None), static events => events.Items.Count > 0);
        Assert.Empty((await a.ListAsync(Resources.Events, "default", unrouted, None)).Items);

        await host.RunAsync("fork a copy");
        KubeClient copy = host.Connect(await host.RunAsync("kubeconfig copy"));
        foreach (GroupVersionResource resource in (GroupVersionResource[])[Resources.Services, new("networking.k8s.io", "v1", "ingresses")])
        {
            Assert.DoesNotMatch("127.0.0.1", $"{(await copy.GetAsync(resource, new("default", "shop"), None)).Status}");
        }
    }

    [Fact]
    public async Task A_claim_binds_on_a_simulated_node_and_its_volume_goes_with_it()
    {
        const string Group = """, "nodeGroups": [{"name": "a", "kind": "Simulated", "min": 0, "max": 1, "cpu": "1", "memory": "1Gi"}]""";
        await using HostedTenant tenant = new(more: Group);
        await tenant.StartAsync();
        using KubeClient client = tenant.Connect();
        await ApplyAsync(client, """
            apiVersion: v1
            kind: Pod
            metadata: {name: db}
            spec:
              containers: [{name: a, image: a}]
              volumes:
              - {name: a, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}
            """);
        await Wait.ForAsync(() => client.GetAsync(Resources.Pods, new("default", "db"), None),
            static p => p.Status.Text("phase") == "Running");
        await client.DeleteAsync(Resources.Pods, new("default", "db"), new DeleteOptions { GracePeriodSeconds = 0 }, None);
        await Wait.ForAsync(() => client.ListAsync(Resources.PersistentVolumes, "", None), static volumes => volumes.Items.Count == 0);
    }

    internal static Task ApplyAsync(KubeClient client, string yaml) =>
        new Applier(client, "test", TimeProvider.System).ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes(yaml), "test"), "default",
            None);

    /// <summary>Offers a node's tunnel, and answers each request through it as the node's pod, with 202.</summary>
    private static async Task PlayNodeAsync(TenantSettings tenant, CancellationToken stopping)
    {
        string server = $"https://127.0.0.1:{tenant.Ports.Api}";
        string kubeconfig = new ClusterPki(tenant.Layout, TimeProvider.System).KubeconfigOf("system:node:one", ["system:nodes"], server);
        using HttpMessageInvoker http = new(KubeClient.OpenTransport(Kubeconfig.Parse(kubeconfig, "", "test").ToRestConfig()));
        while (true)
        {
            using HttpRequestMessage offer = new(HttpMethod.Get, server + TunnelProtocol.Path)
            {
                Headers = { { "Connection", "Upgrade" }, { "Upgrade", TunnelProtocol.Upgrade } },
            };
            using HttpResponseMessage upgraded = await http.SendAsync(offer, stopping);
            await using Stream stream = await upgraded.Content.ReadAsStreamAsync(stopping);
            using StreamReader lines = new(stream);
            if (await lines.ReadLineAsync(stopping) == "192.0.2.7:80")
            {
                await stream.WriteAsync(TunnelProtocol.Line(TunnelProtocol.Connected), stopping);
                await lines.ReadLineAsync(stopping);
                await stream.WriteAsync("HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"u8.ToArray(), stopping);
            }
        }
    }

    private static string Token(ECDsa signer, object claims)
    {
        static string Encode(object part) => Base64Url.EncodeToString(JsonSerializer.SerializeToUtf8Bytes(part));
        string content = $"{Encode(new { alg = "ES256" })}.{Encode(claims)}";
        return $"{content}.{Base64Url.EncodeToString(signer.SignData(Encoding.ASCII.GetBytes(content), HashAlgorithmName.SHA256))}";
    }

    /// <summary>Starts an OIDC issuer whose one document serves both for discovery and as its set of keys.</summary>
    private static async Task<WebApplication> StartIssuerAsync(CertificateAuthority authority, ECPoint signer)
    {
        (string certificate, string key) = authority.Issue(new("issuer", [], CertificateUse.Server, ["127.0.0.1"]));
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrel(k => k.Listen(IPAddress.Loopback, 0, port => port.UseHttps(TlsCertificate.FromPem(certificate, key))));
        WebApplication server = builder.Build();
        object[] keys = [new { kty = "EC", crv = "P-256", x = Base64Url.EncodeToString(signer.X), y = Base64Url.EncodeToString(signer.Y) }];
        server.Run(context =>
            context.Response.WriteAsJsonAsync(new { issuer = server.Urls.Single(), jwks_uri = server.Urls.Single(), keys }));
        await server.StartAsync(None);
        return server;
    }
}
