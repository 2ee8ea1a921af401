using System.Net;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Transport.Names;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Dns;

/// <summary>Applies <see cref="CustomZones"/> to the names outside the cluster's zone. Thread-safe.</summary>
/// <param name="source">Returns the current ConfigMap, or null.</param>
/// <param name="isSelf">True for an address of the cluster's own DNS, to which a query would loop.</param>
internal sealed class CustomForwarder(Func<KubeObject?> source, ClusterZone cluster, IForwarder upstream,
    Func<IReadOnlyList<IPEndPoint>, IForwarder> connect, Func<IPEndPoint, bool> isSelf, ILogger log) : IForwarder
{
    private static readonly DnsAnswer Failure = DnsAnswer.Failed(DnsCode.ServerFailure);
    private readonly Lock _gate = new(); // guards the fields below
    private readonly Dictionary<IReadOnlyList<IPEndPoint>, IForwarder> _forwarders = [];
    private CustomZones _zones = new(null);

    public async Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation)
    {
        CustomZones zones = Current();
        if (zones.Source is null)
        {
            return await upstream.AskAsync(name, type, cancellation);
        }

        try
        {
            CustomBlock block = zones.BlockOf(name);
            if (block.Rewrite(name) is not { } asked)
            {
                return Failure;
            }

            // A server block without a forward keeps its names from the upstream servers.
            IReadOnlyList<IPEndPoint>? servers = block.ServersFor(asked) ?? (block == zones.Root ? [] : null);
            DnsAnswer answer = cluster.Answer(asked, type) ?? block.Answer(asked, type)
                ?? (servers is null || zones.IsClosed(asked) ? Failure : await ForwarderTo(servers).AskAsync(asked, type, cancellation));
            return answer with { Answers = [.. answer.Answers.Select(r => r.Name == asked ? r with { Name = name } : r)] };
        }
        catch (RegexMatchTimeoutException)
        {
            return Failure;
        }
    }

    private CustomZones Current()
    {
        lock (_gate)
        {
            KubeObject? map = source();
            if (!ReferenceEquals(map, _zones.Source))
            {
                _zones = new CustomZones(map);
                _forwarders.Clear();
                _zones.Faults.ForEach(fault => Log.SettingWithoutEffect(log, fault));
            }

            return _zones;
        }
    }

    private IForwarder ForwarderTo(IReadOnlyList<IPEndPoint> servers)
    {
        if (servers.All(isSelf))
        {
            return upstream;
        }

        lock (_gate)
        {
            return _forwarders.GetValueOrDefault(servers) ?? (_forwarders[servers] = connect([.. servers.Where(s => !isSelf(s))]));
        }
    }
}
