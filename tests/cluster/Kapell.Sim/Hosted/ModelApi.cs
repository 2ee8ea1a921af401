using System.Collections.Immutable;
using System.Text.Json.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Machinery.Patches;

namespace Kapell.Sim.Hosted;

/// <summary>One namespace of a managing cluster, with a quota, graceful deletion, claim protection and garbage collection.</summary>
internal sealed class ModelApi
{
    public const string Space = "team";
    private int _revision;

    public ImmutableSortedDictionary<(ObjectKind Kind, string Name), KubeObject> Objects { get; private set; } =
        ImmutableSortedDictionary<(ObjectKind Kind, string Name), KubeObject>.Empty;

    public DateTimeOffset Now { get; set; } = new(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);

    /// <summary>The quota of <c>limits.memory</c>, in bytes.</summary>
    public long MemoryMax { get; set; } = 1L << 40;

    public long MemoryUsed => All(ObjectKind.Pod).Sum(static pod => PodSize.Of(pod, "limits").Memory);

    public HostedCluster[] Clusters => [.. All(ObjectKind.Cluster).Select(static c => new HostedCluster(c))];

    public KubeObject Quota => KubeObject.From(new JsonObject
    {
        ["spec"] = new JsonObject { ["hard"] = new JsonObject { ["limits.memory"] = $"{MemoryMax}" } },
        ["status"] = new JsonObject { ["used"] = new JsonObject { ["limits.memory"] = $"{MemoryUsed}" } },
    });

    public IEnumerable<KubeObject> All(ObjectKind kind) => Objects.Where(o => o.Key.Kind == kind).Select(static o => o.Value);

    public KubeObject? Find(ObjectKind kind, string name) => Objects.GetValueOrDefault((kind, name));

    public Outcome Admit(ObjectKind kind, JsonObject body)
    {
        if (kind == ObjectKind.Pod && MemoryUsed + PodSize.Of(KubeObject.From(body), "limits").Memory > MemoryMax)
        {
            return new Outcome("exceeded quota");
        }

        return Find(kind, body["metadata"].Text("name")) is null ? new Outcome() : new Outcome("already exists") { IsPassing = true };
    }

    public KubeObject Create(ObjectKind kind, JsonObject body)
    {
        JsonObject metadata = body.ObjectOrNew("metadata");
        metadata["uid"] = $"{_revision:x8}";
        metadata["namespace"] = Space;
        metadata["creationTimestamp"] = KubeTime.Format(Now);
        if (kind == ObjectKind.Claim)
        {
            body.ObjectOrNew("status")["phase"] = "Bound";
        }

        return Put(kind, body);
    }

    public KubeObject Patch(ObjectKind kind, KubeObject target, JsonObject patch) =>
        Put(kind, MergePatch.Apply(target.ToNode(), JsonBytes.Of(patch)));

    public KubeObject Edit(ObjectKind kind, KubeObject target, Action<JsonObject> change)
    {
        JsonObject json = Objects[(kind, target.Name)].ToNode();
        change(json);
        return Put(kind, json);
    }

    public void Delete(ObjectKind kind, KubeObject target)
    {
        if (kind is ObjectKind.Pod or ObjectKind.Claim || target.Metadata.Has("finalizers"))
        {
            Edit(kind, target, json => json.ObjectOrNew("metadata")["deletionTimestamp"] = KubeTime.Format(Now));
        }
        else
        {
            Remove(kind, target);
        }
    }

    public void Remove(ObjectKind kind, KubeObject target) => Objects = Objects.Remove((kind, target.Name));

    /// <param name="happens">Decides for each piece of work whether it is done now.</param>
    public void RunControllers(Func<bool> happens)
    {
        HashSet<string> owners = [.. All(ObjectKind.Cluster).Select(static c => c.Uid)];
        foreach (((ObjectKind kind, string name), KubeObject value) in Objects.Where(_ => happens()))
        {
            bool isHeld = value.Metadata.Has("finalizers") || (kind == ObjectKind.Claim && Find(ObjectKind.Pod, name) is not null);
            if (value.IsDeleting && !isHeld)
            {
                Remove(kind, value);
            }
            else if (value.Metadata.Items("ownerReferences").Any(owner => !owners.Contains(owner.Text("uid"))))
            {
                Delete(kind, value);
            }
            else if (name.EndsWith(TrialPods.Suffix, StringComparison.Ordinal) && !PodFacts.HasEnded(value))
            {
                Edit(kind, value, static json => json.ObjectOrNew("status")["phase"] = "Succeeded");
            }
            else if (kind == ObjectKind.Pod && !value.Status.Has("podIP") && Find(ObjectKind.Claim, name) is { IsDeleting: false })
            {
                Edit(kind, value, static json => json.ObjectOrNew("status")["podIP"] = "192.0.2.1");
            }
        }
    }

    private KubeObject Put(ObjectKind kind, JsonObject json)
    {
        json.ObjectOrNew("metadata")["resourceVersion"] = $"{++_revision}";
        KubeObject stored = KubeObject.From(json);
        Objects = Objects.SetItem((kind, stored.Name), stored);
        return stored;
    }
}
