namespace Kapell.Lifecycle;

/// <summary>Tells one machine to run a program. Each run of <c>kapell upgrade</c> has a new id.</summary>
/// <param name="Digest">The program's SHA-256.</param>
internal sealed record UpgradeOrder(string Digest, string Machine, string Id)
{
    public static UpgradeOrder? Parse(string text) =>
        text.Split(' ') is [var digest, var machine, var id] ? new(digest, machine, id) : null;

    public override string ToString() => $"{Digest} {Machine} {Id}";
}

/// <summary>
/// Drives a rolling upgrade: one machine at a time restarts with the new program. Servers go first, the etcd leader last among them. If the
/// program does not become ready on a machine, that machine's <see cref="UpgradeFollower"/> says so and the upgrade stops.
/// </summary>
internal sealed class ClusterUpgrade(string digest) : Operation
{
    private const string Repeat = "run the same command again: machines that run the program are not restarted";

    /// <summary>Longer than a rollback takes, and shorter than the time after which the store replaces an unreachable voter.</summary>
    private static readonly TimeSpan MachineLimit = TimeSpan.FromMinutes(8);
    private readonly HashSet<string> _upgraded = [];
    private string? _id;
    private UpgradeOrder? _order; // the order that a machine is carrying out
    private Refuse? _failure;

    public override bool NeedsApi => true;

    public override void Completed(Step step)
    {
        base.Completed(step);
        if (step is OrderUpgrade ordered)
        {
            _order = ordered.Order;
        }
    }

    protected override Step Decide(Facts facts)
    {
        if (_order is not null)
        {
            return AwaitMachine(facts, _order);
        }

        if ((_failure ?? (Step?)ClusterStatus.AwaitHealth(facts, "machines are upgraded")) is { } obstacle)
        {
            return obstacle;
        }

        ApiFacts api = facts.Api!; // the servers are healthy
        string[] servers = [.. ServerReport.Of(facts).Servers.OrderBy(static s => s.Leads).Select(static s => s.Name)];
        ILookup<bool, string> workers = api.Nodes.Where(n => n.IsMachine && !servers.Contains(n.Name) && !_upgraded.Contains(n.Name))
            .ToLookup(static n => n.IsReady, static n => n.Name);
        if (servers.Except(_upgraded).Concat(workers[true]).FirstOrDefault() is { } machine)
        {
            // A report from an earlier upgrade proves nothing: the program may have been replaced by hand since.
            return Once(new ReportProgram(machine, null)) ?? new OrderUpgrade(new UpgradeOrder(digest, machine, _id ??= facts.Random));
        }

        return Once(new OrderUpgrade(null)) ?? (workers[false].Any()
            ? new Refuse($"not Ready, and so not upgraded: {string.Join(", ", workers[false])}", $"start them; then {Repeat}")
            : new Done());
    }

    private Step AwaitMachine(Facts facts, UpgradeOrder order)
    {
        NodeFacts? node = facts.Api?.Nodes.FirstOrDefault(n => n.Name == order.Machine);
        string report = node?.Program ?? facts.Api?.ProgramsWithoutNode.GetValueOrDefault(order.Machine) ?? "";
        if (node is not { IsReady: false } && report == digest)
        {
            _upgraded.Add(order.Machine);
            _order = null;
            return new Say { Says = $"{order.Machine} runs the new program ({Stalled(facts).TotalSeconds:0} s)" };
        }

        if (facts.Api is { } api && api.UpgradeOrder != order.ToString())
        {
            return _failure ?? new Refuse("another kapell upgrade has taken over", $"wait for it; then {Repeat}");
        }

        if (report.StartsWith($"{order.Id} {UpgradeFollower.NotStopped}", StringComparison.Ordinal))
        {
            _failure = new Refuse(order.Machine + report[order.Id.Length..], $"see kapell config there. Then {Repeat}");
        }
        else if (report.StartsWith(order.Id + " ", StringComparison.Ordinal))
        {
            _failure = new Refuse($"{order.Machine} went back to its former program. The new one {report[(order.Id.Length + 1)..]}",
                $"see kapell logs there. The machines that come after it were not changed. Then {Repeat}");
        }
        else if (Stalled(facts) > MachineLimit)
        {
            _failure = new Refuse($"{order.Machine} has not upgraded in time", $"see kapell status there; then {Repeat}");
        }

        return _failure is null ? new Wait($"{order.Machine} is upgrading", Repeat, null) : new OrderUpgrade(null);
    }
}
