using System.Net;
using Kapell.Transport.Names;

namespace Kapell.Network.Dns;

/// <summary>Forwards to the name servers that a file has now, because a laptop's change with its network.</summary>
/// <param name="read">Reads the servers; called at most once a second, and only when there is a query.</param>
internal sealed class FollowedUpstream(
    Func<IReadOnlyList<IPEndPoint>> read, Func<IReadOnlyList<IPEndPoint>, IForwarder> connect, TimeProvider time) : IForwarder
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);
    private readonly Lock _gate = new(); // guards the fields below
    private IReadOnlyList<IPEndPoint> _servers = [];
    private IForwarder _current = new NoForwarder();
    private long? _readAt;

    /// <summary>The forwarder to the current servers: another object after each change.</summary>
    public IForwarder Current()
    {
        lock (_gate)
        {
            if (_readAt is not { } at || time.GetElapsedTime(at) >= Period)
            {
                _readAt = time.GetTimestamp();

                // A file that is being replaced is missing or empty for a moment.
                if (read() is { Count: > 0 } servers && !servers.SequenceEqual(_servers))
                {
                    (_servers, _current) = (servers, connect(servers));
                }
            }

            return _current;
        }
    }

    public Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation) =>
        Current().AskAsync(name, type, cancellation);
}
