namespace Kapell.Transport.Probing;

/// <summary>The result of one probe or lifecycle hook call.</summary>
/// <param name="Warning">True for a success whose output should be reported in a ProbeWarning event.</param>
internal readonly record struct HandlerResult(bool Success, string Output, bool Warning = false)
{
    /// <summary>True when a probe's command could not run or its response broke off, which says nothing about the container.</summary>
    public bool IsUnknown { get; init; }
}
