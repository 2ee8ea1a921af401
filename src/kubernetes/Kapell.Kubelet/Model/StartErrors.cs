using Kapell.Base;

namespace Kapell.Kubelet.Model;

/// <summary>Why a container could not start: the reason and message of its Waiting state.</summary>
internal sealed record StartError(string Reason, string Message);

/// <summary>A container could not be started; the reason is shown in its Waiting state.</summary>
internal sealed class StartException(string reason, string message) : Exception(message), IExpectedFailure
{
    public string Reason { get; } = reason;
}
