using System.Text.Json;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.NodeResources;

namespace Kapell.Scheduler.Configuration;

/// <summary>The <c>pluginConfig</c> of a profile, with upstream's defaults.</summary>
internal sealed record PluginArguments
{
    public ScoringStrategy Fit { get; init; } = ScoringStrategy.Default;

    /// <summary>The extended resources and resource groups that NodeResourcesFit ignores.</summary>
    public IReadOnlySet<string> IgnoredResources { get; init; } = new HashSet<string>();

    public IReadOnlyList<string> BalancedResources { get; init; } = ["cpu", "memory"];

    /// <summary>A node affinity that applies to every pod in addition to its own.</summary>
    public JsonElement AddedAffinity { get; init; }

    public long HardPodAffinityWeight { get; init; } = 1;

    public bool IgnorePreferredTermsOfExistingPods { get; init; }

    /// <summary>The default topology spread constraints; null for upstream's system defaults.</summary>
    public IReadOnlyList<JsonElement>? SpreadConstraints { get; init; }

    public TimeSpan VolumeBindTimeout { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary>The time limit for allocating devices on one node; zero for no limit.</summary>
    public TimeSpan DeviceFilterTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long a pod waits for the binding conditions of its devices before they are deallocated.</summary>
    public TimeSpan DeviceBindingTimeout { get; init; } = TimeSpan.FromMinutes(10);

    public Preemption Preemption { get; init; } = new();
}
