using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Collection(Lanes.MoreClusters)]
public sealed class MonitoringTests
{
    private static readonly string Folder = Checkout.PathOf("tests/cluster/Kapell.System.Tests/Monitoring");

    [Fact(Explicit = true)]
    public async Task The_metrics_of_kube_prometheus_exist()
    {
        await using MachineLab lab = new();
        await lab.StartAsync(Programs.ImagesFolder, "--metrics-address 127.0.0.1");
        await lab.RunAsync("""printf %s "$1" | kubectl apply -f -""", File.ReadAllText($"{Folder}/workload.yaml"));
        await lab.RunAsync("kubectl rollout status deployment/web --timeout=5m");
        string token = await lab.RunAsync("kubectl create token prometheus");

        Dictionary<string, List<string>> metrics = MetricsByUrl();
        Assert.NotEmpty(metrics);
        foreach ((string url, List<string> names) in metrics)
        {
            IEnumerable<string> Missing(string text) => names.Where(name => !Regex.IsMatch(text, $"(?m)^{name}(_bucket)?[ {{]"));
            await Wait.ForAsync(
                () => lab.RunAsync("""curl -sfk -H "Authorization: Bearer $1" "$2" || echo no answer""", token.Trim(), url),
                text => !Missing(text).Any(),
                text => $"{url} lacks {string.Join(' ', Missing(text))}");
        }

        Assert.Matches("^40[13]$", await lab.RunAsync("curl -sk -o /dev/null -w %{http_code} https://127.0.0.1:10259/metrics"));
    }

    private static Dictionary<string, List<string>> MetricsByUrl()
    {
        Dictionary<string, List<string>> metrics = [];
        List<string> names = [];
        foreach (string line in File.ReadLines($"{Folder}/metrics.txt").Where(static line => !line.StartsWith('#')))
        {
            if (line.StartsWith("http", StringComparison.Ordinal))
            {
                names = [];
                metrics.Add(line, names);
            }
            else
            {
                names.AddRange(line.Split(' ', StringSplitOptions.RemoveEmptyEntries));
            }
        }

        return metrics;
    }
}
