using Kapell.Base;

namespace Kapell.Kubelet.Devices;

/// <summary>A pod's devices cannot be prepared or unprepared. The pod worker retries.</summary>
internal sealed class DeviceException(string message) : Exception(message), IExpectedFailure;
