using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Kubelet.Devices;

/// <summary>A device that a DRA driver has prepared for a pod.</summary>
/// <param name="PodClaim">The claim's name inside the pod.</param>
/// <param name="Requests">The claim's requests that the device serves; empty for all of them.</param>
/// <param name="Ids">The device's CDI (Container Device Interface) names.</param>
internal sealed record PreparedDevice(string PodClaim, IReadOnlyList<string> Requests, IReadOnlyList<string> Ids)
{
    /// <summary>
    /// True if the container references this device's claim, either whole or by one of its requests. A request's name also matches its
    /// subrequests (<c>request/subrequest</c>).
    /// </summary>
    public bool IsFor(JsonElement container) => container.Get("resources").Items("claims").Any(c => c.Text("name") == PodClaim
        && (c.Text("request") is not { Length: > 0 } request || Requests.Count == 0
            || Requests.Any(r => r == request || r.StartsWith(request + "/", StringComparison.Ordinal))));
}
