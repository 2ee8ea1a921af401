using Kapell.Base;

namespace Kapell.Kubelet.Volumes;

/// <summary>A volume cannot be set up; the message goes into the FailedMount event.</summary>
internal sealed class VolumeException(string message) : Exception(message), IExpectedFailure
{
    /// <summary>The reason that the waiting containers show; null for the usual ContainerCreating.</summary>
    public string? Reason { get; init; }

    /// <summary>The host paths of all volumes if only a refresh has failed, so that containers can start; otherwise null.</summary>
    public IReadOnlyDictionary<string, string>? UsablePaths { get; init; }
}
