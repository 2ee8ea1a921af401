using Kapell.Machinery;

namespace Kapell.Network.LoadBalancer;

/// <summary>Recognizes Services that another controller, such as MetalLB, also serves, so that no status is rewritten forever.</summary>
internal sealed class OtherBalancers(TimeProvider time)
{
    public const string Advice = "if that is your load balancer, start each server with --disable loadbalancer";
    private const int FillsMax = 5;
    private static readonly TimeSpan Window = TimeSpan.FromMinutes(1);
    private readonly Dictionary<string, int> _fills = [];
    private long _since = time.GetTimestamp();

    /// <returns>The field manager that has written the Service's addresses; null if there are none, or Kapell wrote them.</returns>
    public static string? OwnerOf(KubeObject service) => !service.Status.Get("loadBalancer").Items("ingress").Any() ? null
        : service.Metadata.Items("managedFields").Where(static f => f.Get("fieldsV1", "f:status", "f:loadBalancer").Has("f:ingress"))
            .Select(static f => f.Text("manager")).FirstOrDefault(static name => !name.StartsWith("kapell", StringComparison.Ordinal));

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
}
