using System.Collections.Concurrent;
using Grpc.Core;
using Kapell.Kubelet.Cri;

namespace Kapell.Kubelet.Simulation;

/// <summary>
/// Injects failures and hangs into CRI calls, selected by method name (such as <c>CreateContainer</c>, or <c>*</c> for all).
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class RuntimeFaults
{
    private readonly ConcurrentDictionary<string, Fault> _faults = new(StringComparer.Ordinal);

    /// <summary>Makes calls of the method fail with the given message, without reaching the runtime.</summary>
    public void Fail(string method, string text) => _faults[method] = new Fault(text, null);

    /// <summary>Makes calls of the method block until <see cref="Heal"/> is called or the caller cancels.</summary>
    /// <remarks>The calls go on within <see cref="Heal"/>. On the thread pool they would race with its caller.</remarks>
    public void Hang(string method) => _faults[method] = new Fault("", new TaskCompletionSource());

    /// <summary>Removes the method's fault; blocked calls proceed to the runtime.</summary>
    public void Heal(string method)
    {
        if (_faults.TryRemove(method, out Fault? fault))
        {
            fault.Over?.SetResult();
        }
    }

    internal CallInvoker Around(CallInvoker runtime) => new Faulty(this, runtime);

    private sealed record Fault(string Text, TaskCompletionSource? Over);

    private sealed class Faulty(RuntimeFaults faults, CallInvoker runtime) : UnaryInvoker
    {
        protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
            TRequest request)
        {
            if (faults._faults.TryGetValue(method.Name, out Fault? fault) || faults._faults.TryGetValue("*", out fault))
            {
                if (fault.Over is null)
                {
                    throw new RpcException(new Status(StatusCode.Unknown, fault.Text));
                }

                try
                {
                    await fault.Over.Task.WaitAsync(options.CancellationToken);
                }
                catch (OperationCanceledException)
                {
                    throw new RpcException(new Status(StatusCode.Cancelled, "context canceled"));
                }
            }

            return await runtime.AsyncUnaryCall(method, null, options, request);
        }
    }
}
