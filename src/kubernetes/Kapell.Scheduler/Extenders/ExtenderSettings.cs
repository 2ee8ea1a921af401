using Kapell.Client;

namespace Kapell.Scheduler.Extenders;

/// <summary>The configuration of a scheduler extender, an HTTP service that filters, scores or binds.</summary>
internal sealed record ExtenderSettings
{
    /// <summary>The extender's URL prefix, TLS settings and timeout.</summary>
    public required RestConfig Server { get; init; }

    /// <summary>The verb that is appended to the URL prefix for filter calls. For all verbs, empty disables the call.</summary>
    public string FilterVerb { get; init; } = "";

    public string PrioritizeVerb { get; init; } = "";

    public string BindVerb { get; init; } = "";

    public long Weight { get; init; } = 1;

    /// <summary>True if the extender caches nodes (nodeCacheCapable), so only node names are sent.</summary>
    public bool KnowsNodes { get; init; }

    /// <summary>True if scheduling continues without the extender when it fails.</summary>
    public bool IsIgnorable { get; init; }

    /// <summary>The managed resources: only pods that use one of them are sent to the extender. Empty means all pods.</summary>
    public IReadOnlySet<string> Resources { get; init; } = new HashSet<string>();

    /// <summary>The managed resources with ignoredByScheduler, which only the extender accounts for.</summary>
    public IReadOnlySet<string> OwnResources { get; init; } = new HashSet<string>();
}
