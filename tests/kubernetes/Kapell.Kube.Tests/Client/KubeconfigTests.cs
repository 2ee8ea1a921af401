using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Controllers.Running;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Client;

public sealed class KubeconfigTests
{
    [Fact]
    public void Ordinary_YAML_and_fields_of_other_tools_are_read()
    {
        RestConfig config = Read("<<: {token: t}, exec: null, of-a-tool: 1", "https://a, insecure-skip-tls-verify: True");
        Assert.Equal((true, "t", null), (config.InsecureSkipTlsVerify, config.BearerToken, config.Impersonate));
    }

    [Fact]
    public void A_password_in_the_URL_is_used_and_not_printed()
    {
        RestConfig config = Read("", "https://anna:p%40ss@a/prefix");
        Assert.Equal(("anna", "p@ss", "https://a/prefix"), (config.Username, config.Password, config.Server.ToString()));
    }

    [Fact]
    public void The_service_accounts_of_controllers_never_use_the_plugin_of_the_kubeconfig()
    {
        RestConfig config = Read("exec: {apiVersion: client.authentication.k8s.io/v1, command: plugin}", "https://a");
        List<string?> plugins = [];
        using ControllerClients clients = new(config, serviceAccounts: true, TimeProvider.System, NullLoggerFactory.Instance, opened =>
        {
            plugins.Add(opened.Exec?.Command);
            return new SocketsHttpHandler();
        });

        // A certificate from the plugin would give every controller the manager's own identity.
        Assert.Equal(["plugin", null], plugins);
    }

    [Theory]
    [InlineData("as-groups: one, as: a", "line 4: users[0].user.as-groups: must be a list")]
    [InlineData("as: [a]", "users[0].user.as: must be a string")]
    [InlineData("as-groups: [g]", "without impersonating a user")]
    [InlineData("as: ' '", "without impersonating a user")]
    [InlineData("as: \"a\\nb\"", "control character")]
    [InlineData("As: a", "line 4: users[0].user.As: unknown field")]
    [InlineData("as: a, as-group: [g]", "as-group: unknown field")]
    [InlineData("exec: {command: a}", "exec.apiVersion: must be client.authentication.k8s.io/v1")]
    [InlineData("exec: {apiVersion: client.authentication.k8s.io/v1}", "exec.command: must name the program")]
    [InlineData("exec: {apiVersion: client.authentication.k8s.io/v1, command: a, interactiveMode: Always}", "no terminal")]
    [InlineData("auth-provider: {name: oidc}", "credential plugin")]
    [InlineData("token: t, username: u", "more than one authentication method")]
    [InlineData("}}, {name: u, user: {as: a", "users[1].name: duplicate name")]
    public void An_identity_that_is_not_understood_is_refused(string user, string message) =>
        Assert.Contains(message, Assert.Throws<KubeconfigException>(() => Read(user, "https://a")).Message);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Every_value_of_the_as_fields_has_a_header_line_of_its_own(bool isWebSocket)
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        using TcpListener server = new(IPAddress.Loopback, 0);
        server.Start();
        RestConfig config = Read("as: jürgen, as-uid: '7', as-groups: [a, 'b, c'], as-user-extra: {acme.io/scope: [x, z]}",
            $"http://{server.LocalEndpoint}");
        using KubeClient client = new(config, TimeProvider.System);
        using HttpRequestMessage upgrade = new(HttpMethod.Get, "/api");
        upgrade.Headers.Add("Upgrade", "websocket");
        upgrade.Headers.Add("Impersonate-User", "other");
        Task asking = isWebSocket ? client.SendAsync(upgrade, cancellation) : client.GetPathAsync("/api", cancellation);

        using TcpClient connection = await server.AcceptTcpClientAsync(cancellation);
        using StreamReader head = new(connection.GetStream());
        List<string> lines = [];
        while (await head.ReadLineAsync(cancellation) is { Length: > 0 } line)
        {
            lines.Add(line);
        }

        await connection.GetStream().WriteAsync("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"u8.ToArray(), cancellation);
        await asking;
        Assert.Equal(
            ["User: jürgen", "Uid: 7", "Group: a", "Group: b, c", "Extra-acme.io%2Fscope: x", "Extra-acme.io%2Fscope: z"],
            lines.Select(static l => l.Split("Impersonate-")).Where(static p => p.Length > 1).Select(static p => p[1]));
    }

    // Names need no quotes: `kapell kubeconfig` writes none.
    private static RestConfig Read(string user, string cluster) => Kubeconfig.Parse($$$"""
        current-context: 101
        contexts: [{name: 101, context: {cluster: 101, user: u}}]
        clusters: [{name: 101, cluster: {server: {{{cluster}}} }}]
        users: [{name: u, user: { {{{user}}} }}]
        """, "/", "config").ToRestConfig();
}
