using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Volumes, claims and their pods are created, replaced without their finalizers, and deleted in any order.</summary>
internal sealed class VolumeScenario(SeededRun run) : IScenario
{
    private const string ClaimKept = "no claim in use is deleted";
    private const string VolumeKept = "no volume in use is released or deleted";
    private const string Fit = "a claim binds only a volume that fits";
    private const string Claims = "persistentvolumeclaims", Volumes = "persistentvolumes";
    private readonly HashSet<string> _replacedSinceRest = []; // nothing protects these objects until a controller has seen them
    private int _volumes;

    public string[] Controllers => ["persistentvolume-binder", "pvc-protection", "pv-protection"];

    public string[] Resources => [Claims, Volumes, "pods"];

    public string[] Invariants => [ClaimKept, VolumeKept, Fit];

    public void Start()
    {
        AddVolume();
        AddVolume();
    }

    public void Act()
    {
        string name = run.Pick("a", "b", "c"), resource = run.Pick(Claims, Claims, Volumes);
        KubeObject[] living = Array.FindAll(run.All(resource), o => !o.IsDeleting && !_replacedSinceRest.Contains(o.Uid));
        switch (run.Random.NextInt(0, 10))
        {
            case 0 or 1:
                AddVolume();
                break;
            case 2 when living.Length > 0:
                Replace(resource, run.Pick(living));
                break;
            case 3 or 4 when living.Length > 0:
                run.Delete(resource, run.Pick(living).Name);
                break;
            default:
                Use(name);
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        KubeObject o = write.Object;
        if (write is { Resource: Claims, After: null })
        {
            bool isUsed = run.Kubelets.Running.Values.Any(p => PodReferences.ClaimsOf(p).Contains(o.Name));
            run.Require(ClaimKept, !isUsed, $"a running pod uses {o.Name}");
        }

        if (write.Resource == Volumes && (write.After is null || o.Phase() == "Released"))
        {
            run.Require(VolumeKept, !run.All(Claims).Any(c => IsBound(c, o)), $"a claim is bound to {o.Name}");
        }

        if (write is { Resource: Volumes, Before: { } before } && ClaimUid(before) != ClaimUid(o)
            && Array.Find(run.All(Claims), c => c.Uid == ClaimUid(o)) is { } claim)
        {
            run.Require(Fit, ClaimUid(before).Length == 0 && Fits(o, claim), $"{claim.Spec} got {before.Spec}");
        }
    }

    public void AtRest() => _replacedSinceRest.Clear();

    public void CheckEnd()
    {
        foreach (KubeObject claim in run.All(Claims).Where(static c => c.Phase() == "Bound"))
        {
            KubeObject[] volumes = Array.FindAll(run.All(Volumes), v => ClaimUid(v) == claim.Uid);
            run.Require("a bound claim has one volume", volumes is [{ } only] && IsBound(claim, only), claim.Name);
        }
    }

    private static string ClaimUid(KubeObject volume) => volume.Spec.Get("claimRef").Text("uid");

    private static bool IsBound(KubeObject claim, KubeObject volume) =>
        claim.Phase() == "Bound" && claim.Spec.Text("volumeName") == volume.Name;

    // Each object has one access mode, and each size has one digit.
    private static bool Fits(KubeObject volume, KubeObject claim)
    {
        string[] equal = ["storageClassName", "volumeMode", "accessModes"];
        return equal.All(field => volume.Spec.Get(field).ToString() == claim.Spec.Get(field).ToString())
            && volume.Spec.Get("capacity").Text("storage")[0] >= claim.Spec.Get("resources", "requests").Text("storage")[0];
    }

    private string Traits()
    {
        string Mostly(string usual, string rare) => run.Random.Chance(0.85) ? usual : rare;
        return $"storageClassName: {Mostly("fast", "slow")}, volumeMode: {Mostly("Filesystem", "Block")}, "
            + $"accessModes: [{Mostly("ReadWriteOnce", "ReadWriteMany")}]";
    }

    private void AddVolume()
    {
        string name = $"v{++_volumes}";
        run.Create(Volumes, name,
            $"{{spec: {{{Traits()}, capacity: {{storage: {run.Pick(1, 2, 3)}Gi}}, csi: {{driver: test, volumeHandle: {name}}}}}}}");
    }

    /// <summary>Creates the claim of this name, or else its pod, or else deletes that pod.</summary>
    private void Use(string name)
    {
        if (run.Find(Claims, name) is null)
        {
            string named = run.Pick("", $"volumeName: v{_volumes + run.Pick(-1, 0, 1)}");
            run.Create(Claims, name, $"{{spec: {{{Traits()}, resources: {{requests: {{storage: {run.Pick(1, 2)}Gi}}}}, {named}}}}}");
        }
        else if (run.Find("pods", name) is null)
        {
            run.Create("pods", name, "{spec: {containers: [{name: a, image: v1}], "
                + $"volumes: [{{name: d, persistentVolumeClaim: {{claimName: {name}}}}}]}}}}");
        }
        else
        {
            run.Delete("pods", name);
        }
    }

    /// <summary>Drops the finalizers, as <c>kubectl replace</c> does with a manifest that lacks them.</summary>
    private void Replace(string resource, KubeObject o)
    {
        JsonObject manifest = o.WithoutManagedFields().ToNode();
        manifest["metadata"]!.AsObject().Remove("finalizers");
        manifest["metadata"]!.AsObject().Remove("resourceVersion");
        _replacedSinceRest.Add(o.Uid);
        run.Send("PUT", resource, o.Name, o.Name, manifest);
    }
}
