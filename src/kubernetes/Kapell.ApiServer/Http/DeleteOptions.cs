namespace Kapell.ApiServer.Http;

/// <summary>The options of a delete request (metav1.DeleteOptions).</summary>
internal sealed record DeleteOptions
{
    public long? GracePeriodSeconds { get; init; }

    public bool? OrphanDependents { get; init; }

    /// <summary>Orphan, Background, Foreground, or null.</summary>
    public string? PropagationPolicy { get; init; }

    public Preconditions? Preconditions { get; init; }
}
