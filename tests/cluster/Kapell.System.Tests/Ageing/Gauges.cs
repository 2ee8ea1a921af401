using System.Globalization;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Ageing;

/// <summary>Measures everything on a machine that could grow. A gauge's name begins with its unit.</summary>
internal static class Gauges
{
    /// <summary>The flags of <c>kapell up</c> that open all metrics.</summary>
    public const string Flags = "--metrics-address 127.0.0.1 --etcd-arg listen-metrics-urls=http://127.0.0.1:2381";

    // Each line is a number and a gauge's name. Files and processes vanish during the walk, so its errors are expected.
    private const string Measure = """
        for process in $(pgrep -x 'kapell|containerd'); do
          name=$(cat /proc/$process/comm)-$(tr '\0' '\n' </proc/$process/cmdline | sed -n 2p | tr -d -)
          [ $name != kapell-join ] || [ ! -d /var/lib/kapell/etcd ] || name=kapell-up # either command starts a server
          awk -v name=$name '/^RssAnon/ { print $2, "memory-KiB", name } /^Threads/ { print $2, "threads", name }' /proc/$process/status
          echo $(ls /proc/$process/fd | wc -l) descriptors $name
        done
        echo $(ls -d /proc/[0-9]* | wc -l) processes
        echo $(wc -l </proc/mounts) mounts
        echo $(ip -o link | wc -l) links
        echo $(ip route show table all | wc -l) routes
        echo $(nft list ruleset | tr , '\n' | wc -l) rules
        echo $(find /sys/fs/cgroup -type d | wc -l) cgroups
        for folder in /var/lib/kapell/*/ /run/lab/disk/var/ /run/lab/disk/etc/ /run/*/; do
          find $folder -xdev -printf '%k\n' |
            awk -v name=$folder '{ size += $1 } END { print NR, "files", name; print size + 0, "disk-KiB", name }'
        done
        echo $(find /var/lib/kapell /run /tmp -maxdepth 1 | wc -l) files at the top
        """;

    private static readonly string[] Required =
        ["memory-KiB kapell-up", "descriptors kapell-up", "rules", "cgroups", "links", "routes", "files /var/lib/kapell/kubelet/", "keys"];

    private static readonly Dictionary<string, string> Endpoints = new()
    {
        ["store"] = "http://127.0.0.1:2381/metrics",
        ["apiserver"] = "https://127.0.0.1:6443/metrics",
        ["controllers"] = "https://127.0.0.1:10257/metrics",
        ["scheduler"] = "https://127.0.0.1:10259/metrics",
        ["proxy"] = "http://127.0.0.1:10249/metrics",
        ["kubelet"] = "https://127.0.0.1:10250/metrics",
        ["cadvisor"] = "https://127.0.0.1:10250/metrics/cadvisor",
        ["probes"] = "https://127.0.0.1:10250/metrics/probes",
        ["ingress"] = "http://127.0.0.1:10266/metrics",
    };

    /// <summary>Measures processes, files and the kernel's tables, which needs no flags.</summary>
    public static async Task<Dictionary<string, long>> SampleMachineAsync(Shell machine) => Lines(await machine.RunAsync(Measure))
        .Select(static line => line.Split(' ', 2))
        .AggregateBy(static words => words[1], 0L, static (sum, words) => sum + Number(words[0])).ToDictionary();

    /// <summary>Also counts the series of each component's metrics.</summary>
    public static async Task<Dictionary<string, long>> SampleAsync(Shell machine)
    {
        Dictionary<string, long> sample = await SampleMachineAsync(machine);
        void Add(string gauge, long value) => sample[gauge] = sample.GetValueOrDefault(gauge) + value;

        foreach ((string component, string url) in Endpoints)
        {
            string metrics = await machine.RunAsync(
                "cd /var/lib/kapell/pki && curl -sSfk --noproxy '*' --cert super-admin.crt --key super-admin.key $1", url);

            // A histogram counts once, by its _count.
            foreach (string line in Lines(metrics).Where(static l => l[0] != '#' && !l.Contains("_bucket{", StringComparison.Ordinal)))
            {
                string metric = line[..line.AsSpan().IndexOfAny('{', ' ')];
                Add($"series {component} {metric}", 1);
                if (metric == "etcd_debugging_mvcc_keys_total")
                {
                    Add("keys", Number(line[metric.Length..]));
                }
            }
        }

        Assert.All(Required, gauge => Assert.True(sample.GetValueOrDefault(gauge) > 0, $"{gauge} was not measured"));
        return sample;
    }

    private static string[] Lines(string text) => text.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    private static long Number(string text) => (long)double.Parse(text, CultureInfo.InvariantCulture);
}
