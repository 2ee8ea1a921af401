using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.FlowControl;

/// <summary>The metrics of API Priority and Fairness.</summary>
/// <remarks>Kubernetes: apiserver/pkg/util/flowcontrol/metrics</remarks>
internal sealed class FlowMetrics
{
    private const string Prefix = "apiserver_flowcontrol_";
    private static readonly double[] Seconds = [0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30];
    private readonly Counter<long> _dispatched, _rejected;
    private readonly UpDownCounter<long> _waiting, _executing, _seats;
    private readonly Histogram<double> _wait;

    /// <param name="limits">Returns the seats of each priority level.</param>
    public FlowMetrics(ServerMeter meter, Func<IEnumerable<(string Level, int Seats)>> limits)
    {
        _dispatched = meter.Counter(Prefix + "dispatched_requests_total", "Requests that began to execute.");
        _rejected = meter.Counter(Prefix + "rejected_requests_total", "Requests that were refused, by reason.");
        _waiting = meter.UpDownCounter(Prefix + "current_inqueue_requests", "Requests that wait for a seat.");
        _executing = meter.UpDownCounter(Prefix + "current_executing_requests", "Requests that execute.");
        _seats = meter.UpDownCounter(Prefix + "current_executing_seats", "Occupied seats; each request has one.");
        _wait = meter.Histogram(Prefix + "request_wait_duration_seconds", "How long requests waited for a seat.", Seconds);
        foreach (string name in (string[])["nominal_limit_seats", "current_limit_seats"])
        {
            meter.Gauge(Prefix + name, "The seats of a priority level. Levels lend none.",
                () => limits().Select(static l => new Measurement<long>(l.Seats, Level(l.Level))));
        }
    }

    public void Queue(FlowMatch match, int change) => _waiting.Add(change, Schema(match), Level(match.Level));

    /// <param name="refusal">Upstream's reason for the refusal; null if the request got its seat.</param>
    public void Waited(FlowMatch match, TimeSpan time, string? refusal)
    {
        _wait.Record(time.TotalSeconds, new("execute", refusal is null ? "true" : "false"), Schema(match), Level(match.Level));
        if (refusal is null)
        {
            _dispatched.Add(1, Schema(match), Level(match.Level));
            Execute(match, 1);
        }
        else
        {
            _rejected.Add(1, Schema(match), Level(match.Level), new("reason", refusal));
        }
    }

    public void Execute(FlowMatch match, int change)
    {
        _executing.Add(change, Schema(match), Level(match.Level));
        _seats.Add(change, Schema(match), Level(match.Level));
    }

    private static KeyValuePair<string, object?> Schema(FlowMatch match) => new("flow_schema", match.Schema.Name);

    private static KeyValuePair<string, object?> Level(string name) => new("priority_level", name);
}
