using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>One write to the store.</summary>
/// <param name="Before">Null for a creation.</param>
/// <param name="After">Null for a removal.</param>
/// <param name="ByController">False for a write of the simulated users and kubelets.</param>
internal sealed record StoreWrite(string Resource, KubeObject? Before, KubeObject? After, bool ByController)
{
    public KubeObject Object => After ?? Before!;

    public bool BeginsDeletion => Before is { IsDeleting: false } && After is null or { IsDeleting: true };

    public bool CreatesPod => Resource == "pods" && Before is null;

    public bool EndsAvailability => Resource == "pods" && IsAvailable(Before) && !IsAvailable(After);

    public static bool IsAvailable(KubeObject? pod) => pod is { IsDeleting: false } && pod.IsReady();

    public override string ToString()
    {
        string verb = this switch
        {
            { Before: null } => "create",
            { After: null } => "remove",
            { BeginsDeletion: true } => "delete",
            _ => "update",
        };
        string[] fields = ["spec.replicas", "spec.volumeName", "status.phase", "status.availableReplicas", "status.disruptionsAllowed",
            "status.succeeded", "status.failed", "metadata.finalizers"];
        IEnumerable<string> values = fields.Select(field => $"{field}={field.Split('.').Aggregate(Object.Root, (e, name) => e.Get(name))}");
        return $"{verb} {Resource}/{Object.Name} {string.Join(' ', values.Where(static v => !v.EndsWith('=')))}";
    }
}
