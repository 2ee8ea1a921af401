using Kapell.Etcd.Proxy.Forwarding;
using Kapell.Etcd.Server.Commands;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Proxies;

public sealed class UpstreamsTests : IAsyncDisposable
{
    private readonly FakeTimeProvider _time = new();
    private readonly Lines _lines = new();
    private readonly Upstreams _upstreams;

    public UpstreamsTests() =>
        _upstreams = new Upstreams(new GrpcProxyFlags().Parse(["start"]), ["http://a:1", "http://b:2"], _time, _lines);

    public ValueTask DisposeAsync() => _upstreams.DisposeAsync();

    [Fact]
    public void A_suspected_member_is_tried_last_for_a_while()
    {
        Upstream a = _upstreams.InOrder()[0];
        _upstreams.Suspect(a, "no leader");
        Assert.All(Enumerable.Range(0, 4), _ => Assert.Same(a, _upstreams.InOrder()[1]));
        _time.Advance(TimeSpan.FromSeconds(1.1));
        Assert.Equal(2, Enumerable.Range(0, 4).Select(_ => _upstreams.InOrder()[0]).Distinct().Count());
    }

    [Fact]
    public void Failure_and_recovery_of_a_member_are_each_logged_once()
    {
        (Upstream a, Upstream b) = (_upstreams.InOrder()[0], _upstreams.InOrder()[0]);
        _upstreams.Heard(a);
        Assert.Empty(_lines.All);
        for (int i = 0; i < 3; i++)
        {
            _upstreams.Suspect(a, "refused");
            _upstreams.Heard(b);
        }

        _upstreams.Heard(a);
        _upstreams.Heard(a);
        Assert.Equal([$"{a.Address} is unavailable, preferring other endpoints: refused", $"{a.Address} is available again"],
            _lines.All);

        // A flapping member is not logged on every change.
        for (int i = 0; i < 100; i++)
        {
            _upstreams.Suspect(a, "no leader");
            _upstreams.Heard(a);
        }

        Assert.Equal(2, _lines.All.Count);

        // A member that then stays down is logged again.
        _upstreams.Suspect(a, "no leader");
        _time.Advance(TimeSpan.FromSeconds(11));
        _upstreams.Suspect(a, "no leader");
        _upstreams.Suspect(a, "no leader");
        Assert.Equal($"{a.Address} is unavailable, preferring other endpoints: no leader", _lines.All[^1]);
        Assert.Equal(3, _lines.All.Count);
    }

    private sealed class Lines : ILogger
    {
        public List<string> All { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) =>
            All.Add(formatter(state, exception));
    }
}
