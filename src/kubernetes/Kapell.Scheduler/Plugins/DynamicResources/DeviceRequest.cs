using System.Text.Json;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>A device request, or one subrequest of a request with <c>firstAvailable</c>.</summary>
/// <param name="Name">The name in allocation results: <c>request</c> or <c>request/subrequest</c>.</param>
/// <param name="Place">The index in firstAvailable; 0 is the most preferred.</param>
internal sealed record DeviceRequest(string Name, JsonElement Body, KubeObject Class, int Place)
{
    public bool WantsAll => Body.Text("allocationMode") == "All";

    public bool IsAdmin => Body.Bool("adminAccess");

    public int Count => (int)Math.Clamp(Body.Long("count", 1), 1, int.MaxValue);

    /// <summary>True if a constraint or configuration applies to this request. One that lists no requests applies to all.</summary>
    public bool IsAmong(JsonElement rule)
    {
        string parent = Name.Split('/')[0];
        return !rule.Items("requests").Any()
            || rule.Items("requests").Any(r => r.GetString() is { } name && (name == Name || name == parent));
    }

    public bool Bears(Device device) =>
        device.Taints.All(t => t.Effect is not ("NoSchedule" or "NoExecute")
            || Body.Items("tolerations").Any(b => Toleration.From(b).Tolerates(t)));

    /// <summary>Returns the alternatives of each request of a claim.</summary>
    /// <exception cref="DeviceException">A device class is missing.</exception>
    public static IReadOnlyList<IReadOnlyList<DeviceRequest>> Of(KubeObject claim, Func<string, KubeObject?> classes) =>
        [.. claim.Spec.Get("devices").Items("requests").Select(request =>
    {
        string name = request.Text("name");
        JsonElement[] choices = request.Has("exactly") ? [request.Get("exactly")] : [.. request.Items("firstAvailable")];
        return (IReadOnlyList<DeviceRequest>)[.. choices.Select((body, i) =>
        {
            string whole = request.Has("exactly") ? name : $"{name}/{body.Text("name")}", wanted = body.Text("deviceClassName");
            return new DeviceRequest(whole, body,
                classes(wanted) ?? throw new DeviceException($"claim {claim.Key}, request {whole}: there is no device class {wanted}"), i);
        })];
    })];
}
