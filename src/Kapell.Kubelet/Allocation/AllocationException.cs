using Kapell.Base;

namespace Kapell.Kubelet.Allocation;

/// <summary>A pod cannot get its CPUs, memory or devices; reason and message are those that the refused pod shows.</summary>
internal sealed class AllocationException(string reason, string message) : Exception(message), IExpectedFailure
{
    public string Reason => reason;

    public static AllocationException Unexpected(string why) =>
        new("UnexpectedAdmissionError", $"Allocate failed due to {why}, which is unexpected");
}
