using Kapell.Base;

namespace Kapell.Kubelet.Volumes;

/// <summary>A volume cannot be set up; the message goes into the FailedMount event.</summary>
internal sealed class VolumeException(string message) : Exception(message), IExpectedFailure;
