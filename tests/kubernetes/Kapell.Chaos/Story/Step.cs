namespace Kapell.Chaos.Story;

/// <summary>One user action in a namespace.</summary>
/// <param name="Pause">The delay before the action.</param>
internal abstract record Step(TimeSpan Pause);

/// <summary>Creates the workload, or scales or updates it.</summary>
internal sealed record Apply(TimeSpan Pause, Wanted Wanted) : Step(Pause);

/// <summary>Deletes a workload.</summary>
/// <param name="Propagation">The deletion's propagation policy: Background, Foreground or Orphan.</param>
internal sealed record Remove(TimeSpan Pause, Work Work, string Name, string Propagation) : Step(Pause);

/// <summary>Deletes a pod directly, so that its controller must replace it. <c>Place</c> selects it from the existing pods.</summary>
internal sealed record RemovePod(TimeSpan Pause, int Place) : Step(Pause);

/// <summary>Kills a component at time <c>At</c> and restarts it after <c>DownFor</c>.</summary>
internal sealed record Kill(TimeSpan At, string Part, TimeSpan DownFor);

/// <summary>The ordered steps of one namespace.</summary>
internal sealed record Space(string Name, IReadOnlyList<Step> Steps);
