using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Kubelet.Devices;

/// <summary>A device that a DRA driver has prepared for a pod.</summary>
/// <param name="PodClaim">The claim's name inside the pod.</param>
/// <param name="Requests">The claim's requests that the device serves; empty for all of them.</param>
/// <param name="Ids">The device's CDI (Container Device Interface) names.</param>
internal sealed record PreparedDevice(string PodClaim, IReadOnlyList<string> Requests, IReadOnlyList<string> Ids)
{
    /// <summary>The <see cref="PodClaim"/> of the claim that the scheduler generates for extended resources (KEP-5004).</summary>
    public const string Extended = "";

    /// <summary>The requestMappings of the pod's extendedResourceClaimStatus, which say which container gets which request.</summary>
    public IReadOnlyList<JsonElement> Mappings { get; init; } = [];

    /// <summary>
    /// True if the container references this device's claim, either whole or by one of its requests. A request's name also matches its
    /// subrequests (<c>request/subrequest</c>).
    /// </summary>
    public bool IsFor(JsonElement container) => PodClaim == Extended
        ? Mappings.Any(m => m.Text("containerName") == container.Text("name") && Serves(m.Text("requestName")))
        : container.Get("resources").Items("claims").Any(c => c.Text("name") == PodClaim && Serves(c.Text("request")));

    private bool Serves(string request) => request.Length == 0 || Requests.Count == 0
        || Requests.Any(r => r == request || r.StartsWith(request + "/", StringComparison.Ordinal));
}
