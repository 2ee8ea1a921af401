using Kapell.Client.Election;
using Kapell.Scheduler.Extenders;

namespace Kapell.Scheduler.Configuration;

/// <summary>The scheduler's settings, merged from the configuration file and the flags.</summary>
internal sealed record SchedulerSettings
{
    public required IReadOnlyList<ProfileSettings> Profiles { get; init; }

    /// <summary>The path of the kubeconfig; empty if none is configured.</summary>
    public string Kubeconfig { get; init; } = "";

    /// <summary>Requests per second to the API server; 0 for no limit.</summary>
    public double Qps { get; init; }

    public int Burst { get; init; } = 100;

    public bool Elects { get; init; } = true;

    public LeaderElectionOptions Election { get; init; } = new() { Name = "kube-scheduler", Identity = "" };

    public TimeSpan BackoffInitial { get; init; } = TimeSpan.FromSeconds(1);

    public TimeSpan BackoffMax { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long a pod stays unschedulable before it is retried even without a cluster change.</summary>
    public TimeSpan UnschedulableMax { get; init; } = TimeSpan.FromMinutes(5);

    public IReadOnlyList<ExtenderSettings> Extenders { get; init; } = [];

    /// <summary>Returns the settings without a configuration file: one default profile with this scheduler name.</summary>
    public static SchedulerSettings Default(string name) => new() { Profiles = [ProfileSettings.Default(name)] };
}

/// <summary>The settings of one scheduling profile.</summary>
/// <param name="SchedulerName">The pods' spec.schedulerName.</param>
/// <param name="Percentage">The value of percentageOfNodesToScore; 0 derives it from the cluster size.</param>
internal sealed record ProfileSettings(string SchedulerName, PluginSwitches Plugins, PluginArguments Arguments, int Percentage)
{
    public static ProfileSettings Default(string name) => new(name, new PluginSwitches(null, ""), new PluginArguments(), 0);
}
