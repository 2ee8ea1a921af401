using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>Flips a bit of one of the ledger's objects in a file of a server's store. Each server loses another object.</summary>
/// <param name="files">The value files, or the write-ahead log.</param>
internal sealed class BitFlip(string files, string server) : Step($"flip-bit {files} {server}", server)
{
    public static IEnumerable<Step> Choices(Shape shape) =>
    [
        .. shape.Servers.Where(_ => shape.IsSmall).Select(static name => new BitFlip("values", name)),
        .. shape.Servers.Where(_ => shape.ServerCount > 1).Select(static name => new BitFlip("wal", name)),
    ];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        int fromEnd = 3 + (2 * Array.IndexOf(cluster.Shape.Servers, server));
        string names = files == "wal" ? "wal/*" : "snap/*.values*";
        string flip = $$"""
            set -e; cd /var/lib/kapell/etcd/member
            set -- $(grep -abHo '{{Ledger.ValuePattern}}' {{names}} | tail -n {{fromEnd}} | head -1 | tr : ' ')
            printf w | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; echo "$@"
            """; // The value begins with v, which differs from w in one bit.
        cluster.Journal.Write($"{server} has a flipped bit in {await cluster[server].RunAsync(flip)}");
        await meanwhile();
    }
}
