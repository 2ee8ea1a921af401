using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Kinds.CustomResources;
using Kapell.Machinery;

namespace Kapell.Cluster.Upgrades;

/// <summary>
/// Finds the objects that work with the running API server, but would not with this program. A stored object stays valid by ratcheting, so
/// the check concerns what is made from one: the pods, Jobs and claims of workloads, and the resources of CRDs.
/// </summary>
/// <param name="running">An administrator's client. It only reads, and makes dry runs.</param>
internal sealed class StoredObjectCheck(KubeClient running, TimeProvider time)
{
    private const string TrialName = "upgrade-check";
    private static readonly string[] Workloads =
        ["Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "CronJob", "Job"];

    /// <returns>A line for each such object.</returns>
    public async Task<List<string>> RunAsync(CancellationToken stopping)
    {
        List<string> findings = [];
        foreach (string kind in Workloads.Append("CustomResourceDefinition"))
        {
            GroupVersionResource resource = DefinitionOf(kind).GroupVersionResource;
            await foreach (KubeObject stored in StoredObjects.ListAsync(running, resource, stopping).Where(IsInUse))
            {
                string? fault = Workloads.Contains(kind) ? await WorkloadFaultAsync(kind, stored, stopping) : DefinitionFault(stored);
                if (fault is not null)
                {
                    findings.Add($"{kind} {stored.Key}: {fault}");
                }
            }
        }

        return findings;
    }

    private static ResourceDefinition DefinitionOf(string kind) => BuiltinResources.All.First(definition => definition.Kind == kind);

    /// <summary>False for a finished Job, and for the ReplicaSets of a Deployment, which stands for them.</summary>
    private static bool IsInUse(KubeObject stored) => !stored.IsDeleting
        && !stored.Metadata.Items("ownerReferences").Any(static owner => owner.Text("kind") == "Deployment" && owner.Bool("controller"))
        && !stored.Status.Items("conditions").Any(static c => c.Text("type") is "Complete" or "Failed" && c.Text("status") == "True");

    private static string? DefinitionFault(KubeObject stored)
    {
        try
        {
            JsonObject crd = stored.ToNode();
            _ = CustomDefinitions.IsEstablished(crd) ? CustomDefinitions.Of(crd) : [];
            return null;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"its objects would not be served: {e.Message}";
        }
    }

    private async Task<string?> WorkloadFaultAsync(string kind, KubeObject stored, CancellationToken stopping)
    {
        foreach ((string childKind, JsonObject? template) in TemplatesOf(kind, stored.ToNode().ObjectOrNew("spec")))
        {
            ResourceDefinition definition = DefinitionOf(childKind);
            JsonObject child = template?.DeepClone().AsObject() ?? [];
            (child["apiVersion"], child["kind"]) = (definition.GroupVersionKind.ApiVersion, childKind);
            JsonObject metadata = child.ObjectOrNew("metadata");
            (metadata["name"], metadata["namespace"]) = (TrialName, stored.Key.Namespace);
            if (await NewErrorsAsync(definition, child, stored.Key.Namespace, stopping) is [var first, ..])
            {
                return $"its next {childKind} would be refused: {first.Path}: {first.Body}";
            }
        }

        return null;
    }

    private static IEnumerable<(string Kind, JsonObject? Template)> TemplatesOf(string kind, JsonObject spec)
    {
        JsonObject pod = (spec.Object("jobTemplate", "spec") ?? spec).Object("template")?.DeepClone().AsObject() ?? [];
        JsonObject podSpec = pod.ObjectOrNew("spec");
        if (podSpec.Text("serviceAccountName").Length == 0)
        {
            podSpec["serviceAccountName"] = "default"; // as admission does
        }

        foreach (JsonObject claim in spec.Items("volumeClaimTemplates"))
        {
            string name = claim["metadata"].Text("name");
            JsonObject volume = new() { ["name"] = name, ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = name } };
            IEnumerable<JsonNode> others = podSpec.Items("volumes").Where(v => v.Text("name") != name).Select(static v => v.DeepClone());
            podSpec["volumes"] = new JsonArray([.. others, volume]);
            yield return ("PersistentVolumeClaim", claim);
        }

        yield return ("Pod", pod);
        if (kind == "CronJob")
        {
            yield return ("Job", spec.Object("jobTemplate"));
        }
    }

    /// <summary>The errors that this program finds in a new object, unless the running server refuses it too.</summary>
    private async Task<List<FieldError>> NewErrorsAsync(ResourceDefinition kind, JsonObject made, string ns, CancellationToken stopping)
    {
        List<FieldError> errors = Validate(kind, made.DeepClone().AsObject(), ns);
        if (errors.Count == 0)
        {
            return errors;
        }

        try
        {
            // The dry run adds what admission adds, which may make the object valid.
            RequestOptions dry = new() { DryRun = true };
            KubeObject admitted = await running.CreateAsync(kind.GroupVersionResource, new ObjectKey(ns, ""), made, dry, stopping);
            return Validate(kind, admitted.ToNode(), ns);
        }
        catch (StatusException e)
        {
            return e.Code == 422 ? [] : errors; // A full quota, say, tells nothing about the object.
        }
    }

    private List<FieldError> Validate(ResourceDefinition kind, JsonObject made, string ns)
    {
        made.ObjectOrNew("metadata")["uid"] ??= Guid.Empty.ToString();
        kind.Default?.Invoke(made);
        kind.PrepareForCreate?.Invoke(made, new RequestFacts(ns, TrialName, time.GetUtcNow()));
        return [.. kind.Validate?.Invoke(made) ?? [], .. kind.ValidateCreate?.Invoke(made) ?? []];
    }
}
