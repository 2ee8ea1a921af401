using System.Net;
using System.Text;
using Kapell.Machinery;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>A restriction in an annotation is enforced, or the route is not served. Requests come from 192.0.2.7.</summary>
public sealed class IngressGuardTests
{
    private const string Nginx = "nginx.ingress.kubernetes.io/", Traefik = "traefik.ingress.kubernetes.io/";
    private const string Basic = $"{Nginx}auth-type: basic, {Nginx}auth-secret: ";
    private const string Closed = Nginx + "enable-owasp-core-rules: 'true'";

    // Made with openssl passwd -apr1, openssl sha1, and crypt(3).
    private const string Users = "anna:$apr1$abcdefgh$M9..Y1WjeuWNdyt5dSHRJ0\r\n# old\nben:{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM=\n"
        + "carl:$2y$05$abcdefghijklmnopqrstuuHIrMEWpUCQe2YqFR3sXwQ75u4od..9q\n";

    [Theory]
    [InlineData(Closed)]
    [InlineData(Nginx + "auth-url: 'http://login/$remote_user'")]
    [InlineData(Nginx + "auth-url: 'http://login$request_uri'")]
    [InlineData(Nginx + "permanent-redirect: elsewhere")]
    [InlineData(Nginx + "proxy-ssl-verify: 'on'")]
    [InlineData(Nginx + "auth-tls-secret: ca")]
    [InlineData(Nginx + "configuration-snippet: deny all;")]
    [InlineData(Nginx + "enable-modsecurity: 'true'")]
    [InlineData(Nginx + "auth-of-tomorrow: x")]
    [InlineData(Nginx + "whitelist-sorce-rang: 10.0.0.0/8")]
    [InlineData(Nginx + "configuration-snipet: deny all;")]
    [InlineData(Nginx + "configuration-snippet: 'add_header A b; if ($uri) { return 403; }'")]
    [InlineData(Nginx + "configuration-snippet: 'proxy_set_header A $ssl_client_s_dn;'")]
    [InlineData(Nginx + "auth-url: 'http://$http_x_server/'")]
    [InlineData(Nginx + "limit-rps: 5r/s")]
    [InlineData(Traefik + "router.middleware: shop-login@kubernetescrd")]
    [InlineData(Nginx + "whitelist-source-range: ''")]
    [InlineData(Nginx + "denylist-source-range: '192.0.2.0/24 10.0.0.0/8'")]
    [InlineData(Nginx + "denylist-source-range: 010.0.0.1")]
    [InlineData($"{Nginx}auth-type: digest, {Nginx}auth-secret: users")]
    [InlineData(Nginx + "auth-secret: users")]
    [InlineData(Basic + "missing")]
    [InlineData(Basic + "other/users")]
    [InlineData(Basic + "costly")]
    [InlineData(Traefik + "router.middlewares: login@file")]
    [InlineData(Traefik + "router.entrypoints: internal")]
    [InlineData("ingress.kubernetes.io/auth-url: x")]
    [InlineData("traefik.frontend.auth.basic: x")]
    [InlineData("nginx.org/basic-auth-secret: users")]
    [InlineData("haproxy.org/auth-type: basic-auth")]
    [InlineData("konghq.com/plugins: key-auth")]
    [InlineData("alb.ingress.kubernetes.io/scheme: internal")]
    [InlineData("projectcontour.io/tls-minimum-protocol-version: '1.3'")]
    [InlineData("example.com/ip-allowlist: 10.0.0.0/8")]
    public async Task A_restriction_that_is_not_enforced_closes_the_route_and_is_named(string annotations)
    {
        IngressTable table = Table(Ingress("i", annotations));
        Assert.Equal(503, await CodeAsync(table));
        Assert.Contains(annotations.Split(':')[0], Assert.Single(table.Closed).Message);
    }

    [Theory]
    [InlineData(Nginx + "whitelist-source-range: '10.0.0.0/8, 192.0.2.9/24'", 200)]
    [InlineData(Nginx + "allowlist-source-range: '192.0.2.8, ::/0'", 403)]
    [InlineData("ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8", 403)]
    [InlineData(Nginx + "denylist-source-range: 192.0.2.7", 403)]
    [InlineData("haproxy.org/deny-list: 10.0.0.0/8", 200)]
    [InlineData(Nginx + "force-ssl-redirect: 'true'", 308)]
    [InlineData(Traefik + "router.entrypoints: websecure", 308)]
    [InlineData(Traefik + "router.entrypoints: 'web,websecure'", 200)]
    [InlineData($"{Nginx}proxy-body-size: 8m, {Nginx}proxy-read-timeout: '60', {Nginx}ssl-redirect: 'false'", 200)]
    [InlineData($"cert-manager.io/cluster-issuer: a, kubernetes.io/ingress.class: kapell, {Nginx}rewrite-target: /", 200)]
    public async Task Address_lists_and_HTTPS_are_enforced_and_tuning_is_ignored(string annotations, int code)
    {
        IngressTable table = Table(Ingress("i", annotations));
        Assert.Equal(code, await CodeAsync(table));
        Assert.Empty(table.Closed);
    }

    [Theory]
    [InlineData("anna:a long pässword:with more", 200)]
    [InlineData("ben:pw", 200)]
    [InlineData("carl:pw", 200)]
    [InlineData("anna:pw", 401)]
    [InlineData("ben:", 401)]
    [InlineData("carl:wp", 401)]
    [InlineData("dora:pw", 401)]
    [InlineData("", 401)]
    public async Task Basic_authentication_takes_the_hashes_of_htpasswd(string login, int code) =>
        Assert.Equal(code, await CodeAsync(Table(Ingress("i", Basic + "users")), login: login));

    [Theory]
    [InlineData("/admin", "/admin/users", 503)]
    [InlineData("/admin", "//admin", 503)]
    [InlineData("/admin", "/Admin;a/x", 503)]
    [InlineData("/admin", "/x/..%2Fadmin", 503)]
    [InlineData("/admin", "/admin/../x", 503)]
    [InlineData("/admin", "/admin/public/..%2Fusers", 503)]
    [InlineData("/admin(/|$)(.*)", "/admin/users", 503)]
    [InlineData("/admin/[a-z]+/users", "/admin/public/users", 503)]
    [InlineData("/admin|/metrics", "/metrics", 503)]
    [InlineData("/admin(/|$)(.*)", "/metrics", 200)]
    [InlineData("/", "/x", 503)]
    [InlineData("/admin", "/admin/public/a", 200)]
    [InlineData("/admin", "/administration", 200)]
    [InlineData("/admin", "/", 200)]
    [InlineData("/.git", "/a", 200)]
    public async Task A_guarded_path_does_not_fall_through_to_an_open_rule_of_its_backend(string guarded, string path, int code)
    {
        IngressTable table = Table(Ingress("all", ""), Ingress("public", "", "/admin/public"), Ingress("admin", Closed, guarded));
        Assert.Equal((code, code), (await CodeAsync(table, path), await CodeAsync(table, path, host: "SHOP.example.")));
    }

    [Fact]
    public async Task The_annotations_of_the_service_count_too()
    {
        IngressTable table = Table(Ingress("i", "", service: "guarded"));
        Assert.Equal(503, await CodeAsync(table));
        Assert.Contains("konghq.com/plugins of service guarded", Assert.Single(table.Closed).Message);
    }

    [Theory]
    [InlineData("shop", 503)]
    [InlineData("other", 200)]
    public async Task Client_certificates_close_the_whole_host_but_only_for_their_own_namespace(string space, int code) => Assert.Equal(
        code, await CodeAsync(Table(Ingress("all", ""), Ingress("tls", Nginx + "auth-tls-secret: ca", "/api", "api", space))));

    private static KubeObject Ingress(string name, string annotations, string path = "/", string service = "web", string space = "shop") =>
        YamlObject.Of($$"""
            metadata: {name: {{name}}, namespace: {{space}}, annotations: { {{annotations}} } }
            spec:
              rules:
              - host: shop.example
                http: {paths: [{path: '{{path}}', pathType: Prefix, backend: {service: {name: {{service}} } } }]}
            """);

    private static IngressTable Table(params KubeObject[] ingresses) => new(
        ingresses, static (_, _) => new IngressBackend("", []),
        new(static key => key.Name != "guarded" ? null
            : YamlObject.Of("{metadata: {name: guarded, annotations: {konghq.com/plugins: a}}, spec: {ports: [{port: 80}]}}"),
        static key => key.Name == "missing" ? null : YamlObject.Of("data:\n  auth: " + Convert.ToBase64String(
            Encoding.UTF8.GetBytes(key.Name == "costly" ? Users.Replace("$05$", "$31$", StringComparison.Ordinal) : Users)))));

    private static async Task<int> CodeAsync(IngressTable table, string path = "/", string login = "", string host = "shop.example")
    {
        DefaultHttpContext context = new() { Connection = { RemoteIpAddress = IPAddress.Parse("::ffff:192.0.2.7") } };
        context.Request.Host = new HostString(host);
        context.Request.Headers.Authorization = "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes(login));
        using BackendClients clients = new(static _ => null, TimeProvider.System);
        IngressGate gate = new(443, clients, TimeProvider.System);
        return (await gate.RefusalAsync(new Visit(context, new(path, ""), gate), table.Find(host, path)!))?.Code ?? 200;
    }
}
