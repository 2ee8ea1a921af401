using System.Text.Json;
using Kapell.Core.Schedules;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The rule for the version that a cluster runs: another one waits for the maintenance window, and for a turn.</summary>
internal static class Upgrade
{
    private static readonly TimeSpan AskForTurnEvery = TimeSpan.FromSeconds(4);

    /// <summary>Sets <see cref="Situation.Version"/>.</summary>
    public static ManagerStep? ChooseVersion(Situation now)
    {
        string last = now.Cluster.Version;
        string wanted = now.Facts.Settings.VersionOf(now.Cluster);
        TimeSpan? untilWindow = UntilWindow(now);

        // An upgrade outlasts its window: the new version may have changed the data already.
        bool hasBegun = now.Members.Any(r => r.Version == wanted);
        if (last.Length == 0 || last == wanted || hasBegun || (untilWindow == TimeSpan.Zero && now.Facts.HasUpgradeTurn))
        {
            now.Version = wanted;
            return null;
        }

        if (untilWindow != TimeSpan.Zero)
        {
            now.UntilUpgrade = untilWindow;
            return null;
        }

        // Only a cluster that runs or sleeps at its last version waits for a turn. Any other would go back to that version meanwhile.
        bool runsOther = now.Members.Any(r => r.Pod is not null && r.Version != last);
        bool startsAnyway = now.Facts.IsAwake && now.Members.All(static r => r.Pod is null);
        now.UntilUpgrade = AskForTurnEvery;
        return now.Once(new TakeUpgradeTurn(IsUrgent: runsOther || startsAnyway));
    }

    /// <returns>Zero within the window, and without one; null if its schedule is invalid.</returns>
    public static TimeSpan? UntilWindow(Situation now)
    {
        if (!now.Cluster.Object.Spec.Has("maintenanceWindow"))
        {
            return TimeSpan.Zero;
        }

        JsonElement window = now.Cluster.Object.Spec.Get("maintenanceWindow");
        string schedule = window.Text("schedule");
        DateTimeOffset time = now.Facts.Now;
        bool isInterval = schedule.StartsWith("@every", StringComparison.Ordinal);
        string? fault = isInterval ? "an interval has no start" : CronSchedule.FaultOf(schedule);
        if (fault is null && CronSchedule.Parse(schedule).Next(time.AddMinutes(-window.Long("minutes")), Zone.Utc) is { } start)
        {
            return start > time ? start - time : TimeSpan.Zero;
        }

        // A mistake in the window must not keep a cluster with data asleep.
        string message = $"spec.maintenanceWindow.schedule: {fault ?? "never comes"}; write it like \"0 3 * * sun\"";
        now.Faults.Add(message);
        if (!now.HasData)
        {
            now.Block(message);
        }

        return null;
    }
}
