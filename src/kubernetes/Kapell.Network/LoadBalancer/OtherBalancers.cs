using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Network.LoadBalancer;

/// <summary>Recognizes Services that another controller, such as MetalLB, also serves, so that no status is rewritten forever.</summary>
internal sealed class OtherBalancers(TimeProvider time)
{
    public const string Advice = "if that is your load balancer, start each server with --disable loadbalancer";
    private const string OwnerField = "otherBalancer";
    private const int FillsMax = 5;
    private static readonly TimeSpan Window = TimeSpan.FromMinutes(1);
    private readonly Dictionary<string, int> _fills = [];
    private long _since = time.GetTimestamp();

    /// <summary>The informer's transform. A cache drops managedFields, so the cached copy gets another writer's name as a field.</summary>
    public static KubeObject NoteOwner(KubeObject service)
    {
        string? owner = service.Metadata.Items("managedFields")
            .Where(static entry => entry.Get("fieldsV1", "f:status", "f:loadBalancer").Has("f:ingress"))
            .Select(static entry => entry.Text("manager")).FirstOrDefault(IsForeign);
        if (owner is null || !service.Status.Get("loadBalancer").Items("ingress").Any())
        {
            return service;
        }

        JsonObject json = service.ToNode();
        json[OwnerField] = owner;
        return KubeObject.From(json);
    }

    /// <returns>The field manager that has written the Service's addresses; null if there are none, or Kapell wrote them.</returns>
    public static string? OwnerOf(KubeObject service) => service.Root.Has(OwnerField) ? service.Root.Text(OwnerField) : null;

    /// <summary>Counts a write into an empty status. A controller without a free address clears it again, and leaves no name.</summary>
    public void CountFill(KubeObject service) => _fills[service.Uid] = _fills.GetValueOrDefault(service.Uid) + 1;

    public bool IsClearedOften(KubeObject service)
    {
        if (time.GetElapsedTime(_since) >= Window)
        {
            _fills.Clear();
            _since = time.GetTimestamp();
        }

        return _fills.GetValueOrDefault(service.Uid) >= FillsMax;
    }

    // A Service that has moved here may still name k3s, whose balancer this one replaces.
    private static bool IsForeign(string manager) =>
        !manager.StartsWith("kapell", StringComparison.Ordinal) && !manager.StartsWith("k3s", StringComparison.Ordinal);
}
