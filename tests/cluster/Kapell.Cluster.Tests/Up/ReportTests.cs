using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ReportTests
{
    private const string Planted = "hunter2";

    [Theory]
    [InlineData("pulling through http://anna:hunter2@proxy.example:3128 failed")]
    [InlineData("GET https://bucket.example/a?X-Amz-Signature=hunter2")]
    [InlineData("containerd-setting cri.registry.configs.a.auth.password=\"two words hunter2\"")]
    [InlineData("""msg="body {\"SecretID\":\"hunter2\"}" """)]
    [InlineData("AWS_SECRET_ACCESS_KEY=hunter2")]
    [InlineData("yaml: line 6: unknown anchor 'hunter2' referenced")]
    [InlineData("the watch of kv/b failed: Post \"https://chat.example/services/hunter2\": refused")]
    [InlineData("environment variable value can't contain null: \"a=hunter2\"")]
    [InlineData("postStart hook of c failed: hunter2")]
    [InlineData("the watch handler sh failed: exit status 1: hunter2")]
    [InlineData("sent Bearer hunter2")]
    [InlineData("kapell join --token abcdef.hunter2abcdefghi")]
    [InlineData("refused eyJhbGciOiJSUzI1NiJ9.hunter2.c2ln")]
    [InlineData("read -----BEGIN EC PRIVATE KEY-----\nMHcC\nhunter2\n-----END EC PRIVATE KEY-----")]
    [InlineData("Readiness probe failed: cannot log in\nwith hunter2")]
    [InlineData("Exec for \"4f\" with command [mysql -phunter2], tty false")]
    [InlineData("Secret \"db\" is invalid: data: Invalid value: \"hunter2\"")]
    public void A_secret_is_removed_and_the_next_entry_stays(string entry)
    {
        const string Next = "\n2030-01-01T00:00:00.000Z W default/web: secret \"db\" not found at https://10.0.0.1:6443/api";
        string clean = new Redactor([]).Clean(VisibleText.Entry(entry) + Next);
        Assert.DoesNotContain(Planted, clean, StringComparison.Ordinal);
        Assert.EndsWith(Next, clean, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_report_of_a_running_or_stopped_cluster_has_its_logs_and_none_of_its_keys()
    {
        using TestFolder folder = new();
        await using LoopbackServer server = new();
        await server.StartAsync();
        string[] keys =
        [
            File.ReadAllText(server.Layout.PkiFile(ClusterLayout.PhraseName)).Trim(),
            File.ReadAllLines(server.Layout.PkiFile("ca.key"))[2],
            File.ReadAllText(server.Layout.PkiFile("encryption.yaml")).Split("secret: ")[1].Split('=')[0],
        ];
        string tooLong = $"password={new string(' ', 2 << 20)}{Planted}";
        File.WriteAllLines(Path.Combine(server.Layout.Logs, "careless.log"), [tooLong, .. keys, "the last line"]);
        File.WriteAllText(Path.Combine(server.Layout.Logs, "access.log"), "GET /reset/" + Planted);

        Task<int> ReportAsync(string name) =>
            ReportCommand.RunAsync([folder.PathOf(name), "--data-dir", server.Layout.DataDir], TimeProvider.System, TextWriter.Null);
        async Task<string> ReadAsync(string name)
        {
            Assert.Equal(0, await ReportAsync(name));
            string all = await TestProcess.RunAsync("tar", "-xzOf", folder.PathOf(name));
            Assert.All([Planted, .. keys], secret => Assert.DoesNotContain(secret, all, StringComparison.Ordinal));
            Assert.Contains("the last line", all, StringComparison.Ordinal);
            return all;
        }

        Assert.Contains($"process {Environment.ProcessId}", await ReadAsync("up"), StringComparison.Ordinal);
        await server.StopAsync();
        Assert.Contains("no kapell runs", await ReadAsync("down"), StringComparison.Ordinal);
        await Assert.ThrowsAsync<UpException>(() => ReportAsync("down"));
    }
}
