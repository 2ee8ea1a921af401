using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Machinery;
using Kapell.Transport.Probing;

namespace Kapell.Kubelet.Simulation;

/// <summary>
/// Runs the probes and hooks of simulated containers. Network handlers make no connection; the container's behavior decides the result.
/// </summary>
internal sealed class SimulatedHandlers(SimulatedRuntime runtime, Handlers real) : IHandlers
{
    public Task<HandlerResult> RunAsync(
        HandlerUse use, JsonElement handler, ContainerSpec spec, string containerId, string podIp, TimeSpan timeout,
        CancellationToken cancellation)
    {
        if (handler.Has("exec") || handler.Has("sleep"))
        {
            return real.RunAsync(use, handler, spec, containerId, podIp, timeout, cancellation); // exec and sleep need no network.
        }

        bool well = runtime.IsWell(containerId);
        return Task.FromResult(new HandlerResult(well, well ? "" : "the simulated container does not answer"));
    }
}
