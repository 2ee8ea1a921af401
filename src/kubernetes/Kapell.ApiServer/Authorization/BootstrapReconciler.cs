using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// Reconciles the default RBAC objects at startup: creates missing ones and restores removed rules and subjects. Objects annotated with
/// <c>autoupdate: "false"</c> are skipped.
/// </summary>
/// <remarks>Kubernetes: component-helpers/auth/rbac/reconciliation</remarks>
internal sealed class BootstrapReconciler(IObjectStore store, ResourceSet resources)
{
    private const string RbacGroup = "rbac.authorization.k8s.io";
    private const int ParallelMax = 8;

    public async Task RunAsync(CancellationToken cancellation)
    {
        List<JsonObject> objects = BootstrapPolicy.All();
        foreach (IGrouping<string, JsonObject> kind in objects.GroupBy(o => o.Text("kind"))
            .OrderBy(g => g.Key.EndsWith("Binding", StringComparison.Ordinal)))
        {
            if (resources.Find(RbacGroup, kind.Key.ToLowerInvariant() + "s") is not { } definition)
            {
                continue;
            }

            ObjectList there = await store.ListAsync(definition, "", cancellation);
            Dictionary<ObjectKey, KubeObject> known = there.Items.ToDictionary(o => o.Key);
            await Parallel.ForEachAsync(
                kind, new ParallelOptions { MaxDegreeOfParallelism = ParallelMax, CancellationToken = cancellation },
                async (wanted, stop) => await ReconcileAsync(definition, wanted, known, stop));
        }
    }

    private async Task ReconcileAsync(
        ResourceDefinition definition, JsonObject wanted, Dictionary<ObjectKey, KubeObject> known, CancellationToken cancellation)
    {
        JsonObject metadata = wanted.Object("metadata")!;
        ObjectKey key = new(metadata.Text("namespace"), metadata.Text("name"));
        if (!known.TryGetValue(key, out KubeObject? there))
        {
            try
            {
                await store.CreateAsync(definition, (JsonObject)wanted.DeepClone(), cancellation);
            }
            catch (StatusException e) when (e.IsAlreadyExists)
            {
                // API servers that start together race to create the same object.
            }

            return;
        }

        if (wanted["roleRef"] is { } role && !JsonNode.DeepEquals(role, there.ToNode()["roleRef"]))
        {
            if (there.Annotations.GetValueOrDefault(BootstrapPolicy.AutoUpdateAnnotation) != "false")
            {
                await store.DeleteAsync(definition, key, new Preconditions(Uid: there.Uid), cancellation);
                await store.CreateAsync(definition, (JsonObject)wanted.DeepClone(), cancellation);
            }

            return;
        }

        if (Merge(there.ToNode(), wanted) is not null)
        {
            await store.UpdateAsync(definition, key, null, current => Merge(current, wanted), cancellation);
        }
    }

    /// <summary>Adds the missing parts of <paramref name="wanted"/> to <paramref name="current"/>; null if no update is needed.</summary>
    internal static JsonObject? Merge(JsonObject current, JsonObject wanted)
    {
        JsonObject metadata = current.ObjectOrNew("metadata");
        if (metadata.Object("annotations").Text(BootstrapPolicy.AutoUpdateAnnotation) == "false")
        {
            return null;
        }

        bool changed = false;
        foreach (string map in (string[])["labels", "annotations"])
        {
            foreach ((string name, JsonNode? value) in wanted.Object("metadata").Object(map) ?? [])
            {
                if (metadata.Object(map).Text(name) != (string?)value)
                {
                    metadata.ObjectOrNew(map)[name] = (string?)value;
                    changed = true;
                }
            }
        }

        if (wanted["aggregationRule"] is { } aggregation)
        {
            // An aggregated role's rules are maintained by AggregationLoop; only its aggregationRule is reconciled here.
            if (!JsonNode.DeepEquals(aggregation, current["aggregationRule"]))
            {
                current["aggregationRule"] = aggregation.DeepClone();
                changed = true;
            }
        }
        else if (wanted["rules"] is { } rules && !JsonNode.DeepEquals(rules, current["rules"]))
        {
            changed |= AddRules(current, wanted);
        }

        return changed | AddSubjects(current, wanted) ? current : null;
    }

    private static bool AddRules(JsonObject current, JsonObject wanted)
    {
        List<PolicyRule> missing = RuleCoverage.Missing(
            PolicyRule.ListFrom(KubeObject.From(current).Root), PolicyRule.ListFrom(KubeObject.From(wanted).Root));
        if (missing.Count == 0)
        {
            return false;
        }

        if (current.Array("rules") is not { } rules)
        {
            current["rules"] = rules = [];
        }

        missing.ForEach(m => rules.Add((JsonNode)m.ToJson()));
        return true;
    }

    private static bool AddSubjects(JsonObject current, JsonObject wanted)
    {
        bool changed = false;
        foreach (JsonNode? subject in wanted.Array("subjects") ?? [])
        {
            if (current.Array("subjects") is not { } subjects)
            {
                current["subjects"] = subjects = [];
            }

            if (!subjects.Any(s => JsonNode.DeepEquals(s, subject)))
            {
                subjects.Add(subject!.DeepClone());
                changed = true;
            }
        }

        return changed;
    }
}
