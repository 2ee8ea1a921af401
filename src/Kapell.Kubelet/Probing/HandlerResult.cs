namespace Kapell.Kubelet.Probing;

/// <summary>How one call of a handler ended.</summary>
/// <param name="Warning">It counts as a success, but somebody should know of the output.</param>
internal readonly record struct HandlerResult(bool Success, string Output, bool Warning = false)
{
    /// <summary>True when the runtime could not run a probe's command, which says nothing about the container.</summary>
    public bool IsUnknown { get; init; }
}
