using Kapell.Consul.Text;

namespace Kapell.Consul.Tables;

/// <summary>The rules by which the leader gives and takes votes. The store holds this record's JSON.</summary>
/// <param name="MinQuorum">The fewest voters that dropping a dead server may leave.</param>
/// <param name="ServerStabilizationTime">How long a server must keep up before it votes.</param>
/// <param name="RedundancyZoneTag">Only stored, like the next two, as in Consul's community edition.</param>
internal sealed record AutopilotSettings(
    bool CleanupDeadServers, TimeSpan LastContactThreshold, ulong MaxTrailingLogs, int MinQuorum, TimeSpan ServerStabilizationTime,
    string RedundancyZoneTag = "", bool DisableUpgradeMigration = false, string UpgradeVersionTag = "")
{
    public static AutopilotSettings Default { get; } = new(true, TimeSpan.FromMilliseconds(200), 250, 0, TimeSpan.FromSeconds(10));

    public AutopilotSettings With(Fields fields)
    {
        AutopilotSettings next = new(
            fields.Switch("cleanup_dead_servers", CleanupDeadServers),
            fields.Duration("last_contact_threshold", LastContactThreshold),
            fields.Unsigned("max_trailing_logs", MaxTrailingLogs),
            fields.Number("min_quorum", MinQuorum),
            fields.Duration("server_stabilization_time", ServerStabilizationTime));
        fields.RefuseIf(next.MinQuorum < 0 || next.LastContactThreshold.Ticks < 0 || next.ServerStabilizationTime.Ticks < 0,
            "autopilot's numbers and times cannot be negative");
        return next;
    }
}
