using System.Collections.Immutable;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.FlowControl;

/// <summary>API Priority and Fairness: admits requests by priority level. Until the levels are loaded, all requests are admitted.</summary>
/// <remarks>Kubernetes: apiserver/pkg/util/flowcontrol/apf_controller.go</remarks>
internal sealed class PriorityGate
{
    private readonly ServerOptions _options;
    private readonly TimeProvider _time;
    private readonly FlowMetrics _metrics;
    private readonly Lock _gate = new();
    private volatile FlowRules _rules = new([]);
    private ImmutableDictionary<string, PriorityLevel> _levels = ImmutableDictionary<string, PriorityLevel>.Empty;

    public PriorityGate(ServerOptions options, ServerMeter meter, TimeProvider time)
    {
        (_options, _time) = (options, time);
        _metrics = new FlowMetrics(meter, () => _levels.Select(static l => (l.Key, l.Value.Seats)));
    }

    /// <summary>Applies the current FlowSchemas and priority levels, dividing the server's seats by their shares.</summary>
    public void Configure(IEnumerable<KubeObject> schemas, IReadOnlyList<KubeObject> levels)
    {
        lock (_gate)
        {
            double shares = levels.Sum(SharesOf);
            int total = _options.MaxRequestsInflight + _options.MaxMutatingRequestsInflight;
            ImmutableDictionary<string, PriorityLevel>.Builder now = ImmutableDictionary.CreateBuilder<string, PriorityLevel>();
            foreach (KubeObject level in levels)
            {
                PriorityLevel known = _levels.GetValueOrDefault(level.Name) ?? new PriorityLevel();
                known.Configure(level, total <= 0 ? int.MaxValue : (int)Math.Ceiling(total * SharesOf(level) / Math.Max(1, shares)));
                now[level.Name] = known;
            }

            _levels = now.ToImmutable();
            _rules = new FlowRules(schemas.Where(s => now.ContainsKey(DanglingCondition.LevelOf(s))));
        }
    }

    /// <returns>The seat, to be disposed after the request; null if no priority level matches.</returns>
    /// <exception cref="StatusException">429: the level's queues are full, or the wait timed out.</exception>
    public async Task<IDisposable?> EnterAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (_rules.Find(info, user) is not { } match || !_levels.TryGetValue(match.Level, out PriorityLevel? level))
        {
            return null;
        }

        context.Response.Headers["X-Kubernetes-PF-FlowSchema-UID"] = match.Schema.Uid;
        context.Response.Headers["X-Kubernetes-PF-PriorityLevel-UID"] = level.Uid;
        long began = _time.GetTimestamp();
        string? refusal = await level.EnterAsync(match, _metrics, Waits.ForTimer(_options.RequestTimeout / 4), _time, cancellation);
        _metrics.Waited(match, _time.GetElapsedTime(began), refusal);
        if (refusal is null)
        {
            return new Seat(level, match, _metrics);
        }

        cancellation.ThrowIfCancellationRequested();
        throw new StatusException(Status.TooManyRequests("too many requests, please try again later", 1));
    }

    private static double SharesOf(KubeObject level) =>
        level.Spec.Get(level.Spec.Text("type") == "Exempt" ? "exempt" : "limited").Long("nominalConcurrencyShares");

    private sealed class Seat(PriorityLevel level, FlowMatch match, FlowMetrics metrics) : IDisposable
    {
        private int _left;

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _left, 1) == 0)
            {
                level.Leave();
                metrics.Execute(match, -1);
            }
        }
    }
}
