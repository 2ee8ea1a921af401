using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Kapell.Cli;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Tests.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>
/// Tests that each command reports the problem and the next step in one message, and exits soon with code 1, regardless of what listens at
/// the cluster's address.
/// </summary>
public sealed partial class CommandFaultTests(ClusterFixture foreign) : IClassFixture<ClusterFixture>, IDisposable
{
    private const string Token = "abcdef.0123456789abcdef";
    private static readonly TimeSpan Soon = TimeSpan.FromSeconds(25); // commands time out after 10 s; the machine may be busy

    /// <summary>Commands that only use local files, and servers, which wait for their peers instead of failing.</summary>
    private static readonly string[] AskNobody =
    [
        "list", "delete", "reset", "save", // save reaches the store only through the code of backup save, which is tested here
        "report", // it records what status says, and succeeds also then
        "version", "completion", "help", "consul",
        "up", "down", "images", "envtest-assets", "etcdutl", "etcd", "apiserver", "controller-manager", "scheduler", "kubelet", "proxy",
        "routes", "dns", "cluster-autoscaler", "lab", "logs", "apiserver-balancer", "story", "restore", "console", "virtual-ip", "tour",
        "config", "tunnel", "hosting", "ingress", "loadbalancer", "local-path", "simulated-nodes",
    ];

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-fault-");

    public void Dispose() => _folder.Delete(recursive: true);

    private static readonly string[] Asking =
        ["status", "why", "changes", "at", "invite", "join", "remove", "recover", "backup", "member", "kubeconfig", "certificates",
            "upgrade", "cluster", "check", "migrate", "volumes"];

    [Theory]
    [InlineData("dead")]
    [InlineData("silent")]
    [InlineData("dropping")]
    [InlineData("foreign")]
    public Task A_command_names_the_reason_and_the_next_step(string server) =>
        Task.WhenAll(Asking.Select(c => Task.Run(() => TryAsync(c, server)))); // in parallel, because most commands wait

    private async Task TryAsync(string command, string server)
    {
        string folder = Path.Combine(_folder.FullName, command);
        using TcpListener listener = new(IPAddress.Loopback, 0);
        int port = Listen(listener, server, out List<Socket> waiting);
        ClusterLayout layout = new(folder);
        new ClusterPki(layout, TimeProvider.System, durable: false).Ensure("one", "127.0.0.1", "10.96.0.1");
        Directory.CreateDirectory(layout.Conf);
        File.WriteAllText(layout.ConfFile("cluster-cidr"), "10.244.0.0/16");
        File.WriteAllText(layout.Kubeconfig,
            new ClusterPki(layout, TimeProvider.System).Kubeconfig("admin", "admin", $"https://127.0.0.1:{port}"));
        using InstanceLock running = InstanceLock.Take(layout);
        File.WriteAllText(layout.ReadyFile,
            $$"""{"etcdPort":{{port}},"securePort":{{port}},"mirrorPort":1,"images":"","offline":true,"serviceCidr":"10.96.0.0/12"}""");
        string[] flags = command switch
        {
            "why" => ["pod/web", "--kubeconfig", layout.Kubeconfig],
            "changes" or "check" => ["--kubeconfig", layout.Kubeconfig],
            "cluster" => ["list", "--kubeconfig", layout.Kubeconfig],
            "at" => ["10m", "get", "pods", "--kubeconfig", layout.Kubeconfig],
            "migrate" => ["--from", layout.Kubeconfig, "--data-dir", layout.DataDir],
            "backup" => ["save", "--data-dir", layout.DataDir],
            "remove" => ["two", "--data-dir", layout.DataDir],
            "upgrade" => [layout.Kubeconfig, "--data-dir", layout.DataDir], // any file that is not an executable
            "join" => [$"https://127.0.0.1:{port}", "--token", Token, "--data-dir", Path.Combine(folder, "joined"),
                "--ready-timeout=2s"],
            "member" => ["replace", "one", "--peer-urls=http://127.0.0.1:1", $"--endpoints=http://127.0.0.1:{port}"],
            _ => ["--data-dir", layout.DataDir],
        };
        using StringWriter output = new(), errors = new();
        long began = Stopwatch.GetTimestamp();
        int code = await Program.RunAsync(command, flags, output, errors);
        string said = $"kapell {command}: {output}{errors}";
        Assert.True(code == 1, said);
        Assert.True(Stopwatch.GetElapsedTime(began) < Soon, said);
        Assert.Contains("  next: ", said, StringComparison.Ordinal);
        Assert.DoesNotMatch(StackTrace(), said);
        waiting.ForEach(static s => s.Dispose());
    }

    [Fact]
    public async Task A_stack_trace_is_shown_only_on_request()
    {
        string damaged = Path.Combine(_folder.FullName, "damaged");
        File.WriteAllText(damaged, "clusters: [");
        foreach ((string[] more, bool wanted) in new[] { (Array.Empty<string>(), false), (["--v=4"], true) })
        {
            using StringWriter errors = new();
            Assert.Equal(1, await Program.RunAsync("why", ["pod/web", "--kubeconfig", damaged, .. more], TextWriter.Null, errors));
            Assert.Equal(wanted, StackTrace().IsMatch(errors.ToString()));
        }
    }

    /// <summary>Fails for a new command until it is added to <c>AskNobody</c> or <c>Asking</c>.</summary>
    [Fact]
    public void Every_command_is_tested_or_contacts_no_server()
    {
        string[] commands = [.. HelpText.Commands.Except(["kapell"])];
        Assert.True(commands.Length > 15);
        Assert.Empty(commands.Except(AskNobody).Except(Asking));
    }

    /// <summary>
    /// Sets up a faulty server: <c>dead</c> refuses connections, <c>silent</c> accepts but never answers, <c>dropping</c> drops SYNs, and
    /// <c>foreign</c> is another cluster.
    /// </summary>
    private int Listen(TcpListener listener, string server, out List<Socket> waiting)
    {
        waiting = [];
        if (server == "foreign")
        {
            return foreign.Cluster.Server.Port;
        }

        listener.Start(server == "dropping" ? 0 : 100);
        int port = ((IPEndPoint)listener.LocalEndpoint).Port;
        if (server == "dead")
        {
            listener.Stop();
        }

        // Fill the accept backlog, so that the kernel drops further SYNs.
        for (int i = 0; server == "dropping" && i < 3; i++)
        {
            Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { Blocking = false };
            waiting.Add(socket);
            try
            {
                socket.Connect(IPAddress.Loopback, port);
            }
            catch (SocketException e) when (e.SocketErrorCode is SocketError.WouldBlock or SocketError.InProgress)
            {
                // The non-blocking connect is pending or already in the backlog.
            }
        }

        return port;
    }

    [GeneratedRegex(@"^\s+at \S+\(", RegexOptions.Multiline)]
    private static partial Regex StackTrace();
}
