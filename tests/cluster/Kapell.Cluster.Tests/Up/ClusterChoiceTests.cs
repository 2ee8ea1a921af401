using System.Text.RegularExpressions;
using Kapell.Cli;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Contexts;
using Kapell.Node.Named;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>
/// Runs the cluster commands beside a second cluster, which is kubectl's current one. The tests run alone, because they set variables of
/// the process.
/// </summary>
[CollectionDefinition(nameof(ClusterChoiceTests), DisableParallelization = true)]
[Collection(nameof(ClusterChoiceTests))]
public sealed class ClusterChoiceTests : IDisposable
{
    /// <summary>Each command with a pattern of its output that shows which cluster it has reached.</summary>
    private static readonly (string Line, string Says)[] WhileRunning =
    [
        ("status", "data in FOLDER"), ("status -o json", "\"folder\":\"FOLDER\""), ("logs marker", "log of meant"),
        ("kubeconfig", ":PORT"), ("backup save", "FOLDER/backups"), ("backup list", "FOLDER/backups"), ("save --yes", "saved meant"),
        ("save --dry-run", "of meant\ndry run"), ("save --delete --dry-run", "of meant\ndry run"),
        ("reset --dry-run", "resetting meant .*\ndry run"), ("delete --dry-run --yes", "FOLDER\ndry run"),
        ("remove two --dry-run", "no machine named two\n  next: kubectl --kubeconfig FOLDER/"),
        ("why configmap/meant -o json", "\"meant\"[,}]"), ("save --delete --yes", "deleted the state .* of meant"),
        ("console", "\"127.0.0.1:PORT\""),
    ];

    /// <summary>The same for a stopped cluster, where a command that strays to the running one would succeed.</summary>
    private static readonly (string Line, string Says)[] WhileStopped =
    [
        .. new[] { "status", "config", "invite", "certificates rotate-authority", "remove two", "upgrade x", "restore x --only a", "down" }
            .Append("volumes").Select(static line => (line, "no kapell runs on FOLDER")),
        .. new[] { "why", "changes", "check", "cluster delete a" }.Select(static line => (line, ":PORT.*\n.*kapell status --.*meant")),
        ("restore x", "FOLDER holds a cluster"), ("images rm a", "no real node runs on FOLDER"),
        ("report ARCHIVE", "worker of meant"), ("logs meant-worker/kubelet", "worker of meant"),
        ("at 1m get pods", ":PORT"), ("recover", "kapell recover --data-dir FOLDER --lost"),
    ];

    private readonly TestFolder _folder = new();
    private readonly Dictionary<string, string?> _variables =
        new[] { ClusterCatalog.Variable, "KUBECONFIG" }.ToDictionary(static name => name, Environment.GetEnvironmentVariable);

    public void Dispose()
    {
        foreach ((string name, string? value) in _variables)
        {
            Environment.SetEnvironmentVariable(name, value);
        }

        _folder.Dispose();
    }

    [Fact]
    public async Task Each_way_of_choosing_leaves_the_other_cluster_untouched()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "some commands exist only on Linux");
        Programs.Require("kubectl");
        Environment.SetEnvironmentVariable(ClusterCatalog.Variable, _folder.PathOf("clusters"));
        Environment.SetEnvironmentVariable("KUBECONFIG", _folder.PathOf("config"));
        await using LoopbackServer meant = await StartAsync("meant"), bystander = await StartAsync("bystander");
        string[] before = FilesOf(bystander.Layout);
        string folder = meant.Layout.DataDir;
        string[] ways = ["--name=meant", "--data-dir=" + folder, "--kubeconfig=" + meant.Layout.Kubeconfig, "--context=kapell-meant"];
        async Task TryAsync((string Line, string Says)[] commands, params string[] choices)
        {
            foreach ((string line, string says) in choices.SelectMany(way => commands.Select(c => (With(c.Line, way), c.Says))))
            {
                string said = line.StartsWith("console", StringComparison.Ordinal) ? await OpenConsoleAsync(line) : await RunAsync(line);
                string pattern = says.Replace("PORT", $"{meant.Options.SecurePort}").Replace("FOLDER", Regex.Escape(folder));
                Assert.True(Regex.IsMatch(said, pattern), $"{line}: {said}");
                Assert.DoesNotMatch("bystander", said);
                Assert.Equal(before, FilesOf(bystander.Layout));
            }
        }

        await TryAsync(WhileRunning, ways);

        // For migrate, a kubeconfig and a context name the old cluster.
        await TryAsync([($"migrate --from={meant.Layout.Kubeconfig} --dry-run", "names this server's own cluster")], ways[..2]);
        await meant.StopAsync();
        _folder.Write(Path.Combine(new Worker(ClusterCatalog.Get("meant"), 1).Data.Logs, "kubelet.log"), "worker of meant");
        new KeptFlags(meant.Layout).Write(new Dictionary<string, string> { ["workers"] = "1" });
        await TryAsync(WhileStopped, ways);
        await TryAsync([("status --context=kapell-bystander", "both name a cluster")], ways[..2]);

        // Another server of the same cluster has the same CA.
        string remote = _folder.Write("remote", File.ReadAllText(meant.Layout.Kubeconfig).Replace("127.0.0.1", "127.0.0.2"));
        await TryAsync([("delete --yes", "no known folder")], "--kubeconfig=" + remote);
        await TryAsync([("delete --yes", "deleted meant")], ways[^1]);
        Assert.False(Directory.Exists(folder));
        await bystander.TouchMapAsync("bystander", 1);
    }

    [Fact]
    public async Task No_command_that_chooses_a_cluster_is_forgotten()
    {
        IEnumerable<string> tried = WhileRunning.Concat(WhileStopped).Select(static c => c.Line.Split(' ')[0]).Append("migrate");
        foreach (string command in HelpText.Commands.Except(tried).Where(static c => Components.Find(c) is null))
        {
            Assert.DoesNotContain("\n  --context ", await RunAsync(command + " --help"), StringComparison.Ordinal);
        }
    }

    /// <summary>Adds the flag that chooses a cluster. The words after the time of <c>at</c> are kubectl's.</summary>
    private static string With(string line, string way) => line is ['a', 't', ' ', .. var rest] ? $"at {way} {rest}" : $"{line} {way}";

    /// <returns>The first event that a browser gets, which has the page's title.</returns>
    private static async Task<string> OpenConsoleAsync(string line)
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        await using TestProcess console = TestProcess.Start(Programs.Kapell, line.Split(' '));
        await console.UntilAsync(() => Task.FromResult(console.Output.Contains("works once", StringComparison.Ordinal)));
        Uri link = new(Regex.Match(console.Output, @"open (\S+)").Groups[1].Value);
        using HttpClient browser = new(new SocketsHttpHandler { UseProxy = false });
        await browser.GetStringAsync(link, cancellation);
        using StreamReader events = new(await browser.GetStreamAsync(new Uri(link, "/events"), cancellation));
        while (await events.ReadLineAsync(cancellation) is { } said)
        {
            if (said.StartsWith("data:", StringComparison.Ordinal))
            {
                return said;
            }
        }

        return console.Output;
    }

    private static async Task<LoopbackServer> StartAsync(string name)
    {
        NamedCluster cluster = await ClusterCatalog.Own.CreateAsync(name, [], TimeProvider.System, TestContext.Current.CancellationToken);
        LoopbackServer server = new(cluster.Layout);
        await server.StartAsync();
        await server.CreateMapAsync(name);
        File.WriteAllText(Path.Combine(server.Layout.Logs, "marker.log"), "log of " + name);
        UserFile config = new(Environment.GetEnvironmentVariable("KUBECONFIG")!, null);
        await new MergedContexts(server.Layout, NamedCluster.ContextOf(name), TimeProvider.System, TextWriter.Null)
            .MergeAsync(config, server.Options.SecurePort, TestContext.Current.CancellationToken);
        return server;
    }

    /// <summary>The files with their times, except those that a running server writes by itself.</summary>
    private static string[] FilesOf(ClusterLayout layout) =>
    [
        .. Directory.GetFiles(layout.DataDir, "*", SearchOption.AllDirectories)
            .Where(file => !file.StartsWith(layout.Etcd, StringComparison.Ordinal) && Path.GetDirectoryName(file) != layout.Logs)
            .Select(static file => $"{file} {File.GetLastWriteTimeUtc(file):O}").Order(StringComparer.Ordinal),
    ];

    /// <returns>The command's output, followed by the content of the archive that it has written to <c>ARCHIVE</c>.</returns>
    private async Task<string> RunAsync(string line)
    {
        string archive = _folder.PathOf(Path.GetRandomFileName());
        string[] words = line.Replace("ARCHIVE", archive).Split(' ');
        using StringWriter output = new();
        await Program.RunAsync(words[0], words[1..], output, output);
        return output + (File.Exists(archive) ? await TestProcess.RunAsync("tar", ["-xzOf", archive]) : "");
    }
}
