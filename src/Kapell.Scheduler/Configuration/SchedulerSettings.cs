using Kapell.Client.Election;
using Kapell.Scheduler.Extenders;

namespace Kapell.Scheduler.Configuration;

/// <summary>Everything that a settings file or the flags decide.</summary>
internal sealed record SchedulerSettings
{
    public required IReadOnlyList<ProfileSettings> Profiles { get; init; }

    /// <summary>Empty when the file names none.</summary>
    public string Kubeconfig { get; init; } = "";

    /// <summary>Requests per second to the API server; 0 for no limit.</summary>
    public double Qps { get; init; }

    public int Burst { get; init; } = 100;

    public bool Elects { get; init; } = true;

    public LeaderElectionOptions Election { get; init; } = new() { Name = "kube-scheduler", Identity = "" };

    public TimeSpan BackoffInitial { get; init; } = TimeSpan.FromSeconds(1);

    public TimeSpan BackoffMax { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The longest wait of an unschedulable pod for a change that could help it.</summary>
    public TimeSpan UnschedulableMax { get; init; } = TimeSpan.FromMinutes(5);

    public IReadOnlyList<ExtenderSettings> Extenders { get; init; } = [];

    /// <summary>What holds without a file, for one scheduler name.</summary>
    public static SchedulerSettings Default(string name) => new() { Profiles = [ProfileSettings.Default(name)] };
}

/// <summary>How pods with one scheduler name are placed.</summary>
/// <param name="SchedulerName">The pods' spec.schedulerName.</param>
/// <param name="Percentage">How many nodes must fit before the search ends, of a hundred; 0 lets the size of the cluster decide.</param>
internal sealed record ProfileSettings(string SchedulerName, PluginSwitches Plugins, PluginArguments Arguments, int Percentage)
{
    public static ProfileSettings Default(string name) => new(name, new PluginSwitches(null, ""), new PluginArguments(), 0);
}
