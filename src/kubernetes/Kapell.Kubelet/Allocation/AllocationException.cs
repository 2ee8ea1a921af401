using Kapell.Base;

namespace Kapell.Kubelet.Allocation;

/// <summary>CPUs, memory or devices cannot be allocated to a pod. The reason and message go into the rejected pod's status.</summary>
internal sealed class AllocationException(string reason, string message) : Exception(message), IExpectedFailure
{
    public string Reason => reason;

    public static AllocationException Unexpected(string why) =>
        new("UnexpectedAdmissionError", $"Allocate failed due to {why}, which is unexpected");
}
