namespace Kapell.Lifecycle;

/// <summary>
/// Carries out an order of a <see cref="ClusterUpgrade"/> on a machine that is ready. The new program is installed only once it runs and is
/// ready, so any interruption before that, a reboot too, ends with the former program.
/// </summary>
/// <param name="running">The digest of the running program.</param>
/// <param name="failure">Why the program failed, if the guard process has seen that.</param>
internal sealed class UpgradeFollower(UpgradeOrder order, string running, string? failure) : Operation
{
    /// <summary>The start of a report about a machine that has kept running.</summary>
    public const string NotStopped = "was not stopped, because it would not start again: ";

    private bool _isTrying;

    /// <summary>Why the next start would refuse the machine's settings; null if it would accept them.</summary>
    public string? SettingsFault { get; init; }

    public override IEnumerable<KnownServer> Servers(MachineRecord record) => [];

    public override void Completed(Step step)
    {
        base.Completed(step);
        _isTrying |= step is SaveRecord;
    }

    protected override Step Decide(Facts facts)
    {
        if (running == order.Digest)
        {
            return Once(new InstallProgram()) ?? Once(new ReportProgram(order.Machine, running)) ?? new Done();
        }

        if (_isTrying)
        {
            return Once(new TryProgram(order.Digest, order.Id)) ?? new Done();
        }

        if (failure is not null || facts.Record.TriedUpgrade == order.Id)
        {
            string report = $"{order.Id} failed: {failure ?? "it was interrupted before it was ready"}";
            return Once(new ReportProgram(order.Machine, report)) ?? new Done();
        }

        if (SettingsFault is not null)
        {
            return Once(new ReportProgram(order.Machine, $"{order.Id} {NotStopped}{SettingsFault}")) ?? new Done();
        }

        return Once(new FetchProgram(order.Digest)) ?? new SaveRecord(facts.Record with { TriedUpgrade = order.Id });
    }
}
