using Kapell.Cli.Lab.Replays;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;

namespace Kapell.Cli.Browser;

/// <summary>Adapts a lab's etcd members and faults to the console's quorum view.</summary>
internal sealed class LabQuorum(KeeperClient lab, TimeProvider time) : IQuorum
{
    private static readonly TimeSpan AskAgainAfter = TimeSpan.FromMilliseconds(200);

    public async Task<QuorumFacts> FactsAsync(CancellationToken cancellation)
    {
        try
        {
            // A hedged request. If a member is killed during the first one, the lab waits a second for it, and the page would miss the
            // election. The second request skips that member.
            Task<LabFacts> first = lab.FactsAsync(cancellation);
            await Task.WhenAny(first, Task.Delay(AskAgainAfter, time, cancellation));
            return LabMembers.Of(await (first.IsCompleted ? first : await Task.WhenAny(first, lab.FactsAsync(cancellation))));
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
