using Kapell.Lab;
using Kapell.Lab.Keeper;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;
using Kapell.WebConsole.Replays;

namespace Kapell.Cli.Browser;

/// <summary>Adapts a lab's etcd members and faults to the console's quorum view.</summary>
internal sealed class LabQuorum(KeeperClient lab, TimeProvider time, CancellationToken stopping) : IQuorum, IAsyncDisposable
{
    private readonly SlowMotion _motion = new(lab, time, stopping);

    public ValueTask DisposeAsync() => _motion.DisposeAsync();

    public async Task<QuorumFacts> FactsAsync(CancellationToken cancellation)
    {
        try
        {
            return await _motion.FactsAsync(cancellation);
        }
        catch (LabException e)
        {
            throw new RefusedException(e.Why, e.NextStep);
        }
    }

    public async Task<string> DoAsync(string verb, IReadOnlyList<string> members, CancellationToken cancellation)
    {
        try
        {
            if (QuorumVerbs.Stepping.Contains(verb))
            {
                return await _motion.DoAsync(verb, members, cancellation) ? "paused" : "running";
            }

            return await lab.DoAsync(verb, members, default, oneWay: false, cancellation);
        }
        catch (LabException e)
        {
            throw new RefusedException(e.Why, e.NextStep);
        }
    }

    public async Task<Replay> ReplayAsync(string? writeAt, CancellationToken cancellation)
    {
        try
        {
            LabReplays replays = new(lab, time);
            return await (writeAt is null ? replays.ElectionAsync(cancellation) : replays.WriteAsync(writeAt, null, cancellation));
        }
        catch (LabException e)
        {
            throw new RefusedException(e.Why, e.NextStep);
        }
    }
}
