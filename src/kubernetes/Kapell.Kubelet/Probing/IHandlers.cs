using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Transport.Probing;

namespace Kapell.Kubelet.Probing;

/// <summary>Carries out the handlers of probes and lifecycle hooks.</summary>
internal interface IHandlers
{
    /// <param name="timeout">The time limit; infinite for a postStart hook.</param>
    Task<HandlerResult> RunAsync(
        HandlerUse use, JsonElement handler, ContainerSpec spec, string containerId, string podIp, TimeSpan timeout,
        CancellationToken cancellation);
}
