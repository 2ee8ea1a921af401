using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Objects of two kinds own each other, change their owners, and are deleted with each propagation policy.</summary>
internal sealed class GarbageScenario(SeededRun run) : IScenario
{
    private const string OwnedIsKept = "nothing with a living owner is collected";
    private const string OwnerIsKept = "no reference to a living owner is removed";

    public string[] Controllers => ["garbagecollector"];

    public string[] Resources => ["configmaps", "secrets"];

    public string[] Invariants => [OwnedIsKept, OwnerIsKept];

    private KubeObject[] Objects => [.. Resources.SelectMany(run.All)];

    public void Start() => run.Create("configmaps", "o0", "{}");

    public void Act()
    {
        // Names are reused, and an owner's name is lower than its dependent's, so there is no cycle.
        string resource = run.Pick(Resources), name = $"o{run.Random.NextInt(0, 6)}";
        IEnumerable<string> references = Objects.Where(o => string.CompareOrdinal(o.Name, name) < 0 && run.Random.Chance(0.5)).Select(o =>
            $"{{apiVersion: v1, kind: {o.Kind}, name: {o.Name}, uid: {o.Uid}, blockOwnerDeletion: {run.Pick("true", "false")}}}");
        string owned = $"{{metadata: {{ownerReferences: [{string.Join(", ", references)}]}}}}";
        if (run.Find(resource, name) is null)
        {
            run.Create(resource, name, owned);
        }
        else if (run.Random.Chance(0.4))
        {
            run.Patch(resource, name, owned);
        }
        else
        {
            run.Delete(resource, name, $"{{propagationPolicy: {run.Pick("Background", "Foreground", "Orphan")}}}");
        }
    }

    public void Check(StoreWrite write)
    {
        if (write is not { ByController: true, Before: { } before })
        {
            return;
        }

        if (write.BeginsDeletion)
        {
            bool isGarbage = Owners.Of(before).Any() && Owners.Of(before).Select(Find).All(static o => o is null || AwaitsDependents(o));
            run.Require(OwnedIsKept, isGarbage, $"{before.Name} has the owners {before.Metadata.Get("ownerReferences")}");
        }

        foreach (OwnerReference removed in Owners.Of(before).ExceptBy(Owners.Of(write.Object).Select(static r => r.Uid), static r => r.Uid))
        {
            run.Require(OwnerIsKept, Find(removed) is not { IsDeleting: false }, $"{before.Name} lost its owner {removed.Name}");
        }
    }

    public void AtRest()
    {
        // The collector checks with the API server before it deletes, so it gets no allowance for stale caches.
    }

    public void CheckEnd()
    {
        foreach (KubeObject o in Objects)
        {
            run.Require("all garbage is collected", !o.IsDeleting && Owners.Of(o).All(r => Find(r) is not null), o.Metadata.ToString());
        }
    }

    private static bool AwaitsDependents(KubeObject owner) =>
        owner.IsDeleting && owner.Metadata.Items("finalizers").Any(static f => f.ValueEquals("foregroundDeletion"));

    private KubeObject? Find(OwnerReference reference) => Array.Find(Objects, o => o.Uid == reference.Uid);
}
