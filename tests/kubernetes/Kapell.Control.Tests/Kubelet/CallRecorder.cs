using Google.Protobuf;
using Grpc.Core;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Forwards CRI calls to a container runtime and records the mutating ones.</summary>
internal sealed class CallRecorder(CallInvoker runtime) : UnaryInvoker
{
    public List<IMessage> Calls { get; } = [];

    protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
        TRequest request)
    {
        if (request is RunPodSandboxRequest or CreateContainerRequest or StartContainerRequest or StopContainerRequest
            or StopPodSandboxRequest or RemoveContainerRequest
            or RemovePodSandboxRequest or UpdateContainerResourcesRequest or ExecSyncRequest or PullImageRequest)
        {
            Calls.Add((IMessage)request);
        }

        return await runtime.AsyncUnaryCall(method, null, options, request);
    }
}
