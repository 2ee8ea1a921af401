using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class AlertTests
{
    private const string Settings = "etcd-arg: {listen-metrics-urls: 'http://0.0.0.0:2381', quota-backend-bytes: 16000000}";

    private static readonly string Rules = File.ReadAllText(Checkout.PathOf("packaging/alerts.yaml"));
    private static readonly string Page = File.ReadAllText(Checkout.PathOf("docs/cluster/alerts.md"));
    private static readonly string[] Servers = ["server", "node1", "node2"];

    [Fact(Explicit = true)]
    public async Task Each_alert_fires_for_its_fault_alone_and_has_a_remedy()
    {
        string promtool = Programs.OnPath("promtool") ?? Checkout.PathOf("artifacts/promtool/usr/bin/promtool");
        Assert.SkipUnless(File.Exists(promtool), "needs promtool");
        string cases = Checkout.PathOf("tests/cluster/Kapell.System.Tests/Monitoring/alert-cases.yaml");
        await TestProcess.RunAsync(promtool, "test", "rules", cases);

        string[] alerts = Find(Rules, @"- alert: (\w+)");
        Assert.Equal(alerts, Find(File.ReadAllText(cases), @"alertname=""(\w+)"));
        Assert.Equal(alerts, Find(Page, @"### (\w+)"));
        Assert.Equal(alerts, Find(Rules, @"alerts\.md#(\w+)"), StringComparer.OrdinalIgnoreCase);
    }

    [Fact(Explicit = true)]
    public async Task Prometheus_is_silent_until_backups_fail_the_store_fills_and_the_quorum_is_lost()
    {
        string program = Programs.OnPath("prometheus") ?? Checkout.PathOf("artifacts/clients/bin/prometheus");
        Assert.SkipUnless(File.Exists(program), "needs prometheus");
        await using MachineLab lab = new();
        await lab.WithWeightAsync(Servers.Length, lab.UpAsync(nodes: 2));
        await StartServersAsync(lab);
        await StartPrometheusAsync(lab, program);
        Task HoldsAsync(string query) =>
            lab.UntilAsync("\"value\"", $"curl -sf 127.0.0.1:9090/api/v1/query --data-urlencode 'query={query}'");
        Task FiresAsync(string alert) => HoldsAsync($$"""ALERTS{alertname="{{alert}}", alertstate="firing"}""");

        await HoldsAsync("count(sum_over_time(up[1h]) > 3) == 6 and absent(ALERTS)");
        await HoldsAsync("count(workqueue_depth and on (instance, name) workqueue_work_duration_seconds_count)");

        await lab.On("server").UntilAsync("kapell backup save");
        await lab.RunAsync("mount --bind -o ro /var/lib/kapell/backups /var/lib/kapell/backups");
        await FiresAsync("KapellBackupFailing");

        await lab.RunAsync("head -c 375000 /dev/urandom | base64 -w0 >/tmp/large");
        for (int i = 0; i < 26; i++)
        {
            await lab.On("server").UntilAsync($"kubectl create configmap m{i} --from-file=/tmp/large || kubectl get configmap m{i}");
        }

        await FiresAsync("KapellStoreNearlyFull");
        await lab.SignalAsync("node1", "KILL");
        await lab.SignalAsync("node2", "KILL");
        await FiresAsync("KapellQuorumLost");
        await FiresAsync("KapellDown");
    }

    private static string[] Find(string text, string pattern) => [.. Regex.Matches(text, pattern).Select(static m => m.Groups[1].Value)];

    private static async Task StartServersAsync(MachineLab lab)
    {
        const string Configure = """mkdir -p /etc/kapell && echo "$1" >/etc/kapell/config.yaml""";
        await Task.WhenAll(Servers.Select(server => lab.On(server).RunAsync($"{MachineLab.Wipe} && {Configure}", Settings)));
        await lab.RunAsync($"kapell up {MachineLab.StartFlags}");
        foreach (string server in Servers[1..])
        {
            await lab.On(server).RunAsync(await ThreeServers.InviteAsync(lab.On("server")));
        }

        await lab.On("server").UntilAsync("node1.*node2.*server.* vote$", ThreeServers.StatusWellOrNot);
    }

    /// <summary>Follows the manual, but lets each alert fire at once. The other test covers their delays.</summary>
    private static async Task StartPrometheusAsync(MachineLab lab, string program)
    {
        string jobs = Assert.Single(Find(Page, "(rule_files:[^`]+)")).Replace("192.0.2.", "10.9.0.", StringComparison.Ordinal);
        await lab.RunAsync("cd /tmp && " + string.Join(" && ", Find(Page, @"one\$ (.*)")));
        await lab.RunAsync("""printf %s "$1" >/tmp/prometheus.yml; printf %s "$2" >/tmp/alerts.yaml""",
            "global: {scrape_interval: 5s, evaluation_interval: 2s}\n" + jobs, Regex.Replace(Rules, @"for: \w+", "for: 0s"));
        await lab.InstallAsync(program, "server", "/var/prometheus");
        await lab.RunAsync("cd /tmp; setsid -f /var/prometheus </dev/null >/var/lib/kapell/log/prometheus.log 2>&1");
    }
}
