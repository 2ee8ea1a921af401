using System.Collections.Concurrent;
using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc.Metrics;

namespace Kapell.Etcd.Replica.Times;

/// <summary>Histograms of the apply latency per type of command.</summary>
/// <remarks>etcd: server/etcdserver/txn/metrics.go, apply/uber_applier.go</remarks>
internal sealed class ApplyTimes(TimeProvider time) : IApplyTimes
{
    private readonly ConcurrentDictionary<Type, OutcomeTimes> _times = new();

    public long Begin() => time.GetTimestamp();

    public void Applied(IMessage request, bool success, long began)
    {
        OutcomeTimes times = _times.GetOrAdd(request.GetType(), static _ => new OutcomeTimes(New));
        times.Observe(time.GetElapsedTime(began).TotalSeconds, success);
    }

    public static Histogram New() => Histogram.Exponential(0.0001, 2, 20);

    public IEnumerable<(string Labels, Histogram Times)> Show() => _times
        .Select(static t => (Name: NameOf(t.Key), t.Value))
        .OrderBy(static t => t.Name, StringComparer.Ordinal)
        .SelectMany(static t => t.Value.Show($"version=\"v3\",op=\"{t.Name}\","));

    // The op label is the request's type name, except for Kapell's own commands, which use the label of etcd's equivalent.
    private static string NameOf(Type request) =>
        request == typeof(Member) ? "ClusterMemberAttrSet"
        : request == typeof(TokenGrant) ? "Authenticate"
        : request.Name.EndsWith("Request", StringComparison.Ordinal) ? request.Name[..^"Request".Length]
        : request.Name;
}
