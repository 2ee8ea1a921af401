using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Copies objects of one namespace from a temporary cluster, restored from a backup, into the live one. Existing objects are not changed.
/// Objects that a controller owns, such as the pods of a Deployment, are skipped: the controller recreates them.
/// </summary>
/// <param name="from">The restored cluster.</param>
/// <param name="to">The live cluster.</param>
internal sealed class ObjectRestore(KubeClient from, KubeClient to, TextWriter output)
{
    /// <summary>Kinds that are not copied, because the cluster's components write them.</summary>
    private static readonly string[] Left = ["events", "endpoints", "endpointslices", "leases", "controllerrevisions"];

    /// <summary>Kinds that are copied before all others, because pods and controllers refer to them.</summary>
    private static readonly string[] First = ["serviceaccounts", "secrets", "configmaps", "persistentvolumeclaims", "services"];

    /// <param name="kind">A resource or kind; empty for all.</param>
    /// <param name="name">The name of one object; empty for all.</param>
    /// <returns>The number of objects created.</returns>
    public async Task<int> RunAsync(string ns, string kind, string name, CancellationToken stopping)
    {
        KubeObject space = await from.GetAsync(Resources.Namespaces, new ObjectKey("", ns), stopping);
        await CreateAsync(Resources.Namespaces, space, "", stopping);
        int made = 0, matches = 0;
        IReadOnlyList<(GroupVersionResource Resource, string Kind)> all = await ResourcesAsync(stopping);
        foreach ((GroupVersionResource resource, _) in all
            .Where(r => kind.Length == 0 || kind.Equals(r.Resource.Resource, StringComparison.OrdinalIgnoreCase)
                || kind.Equals(r.Kind, StringComparison.OrdinalIgnoreCase))
            .OrderBy(static r => Array.IndexOf(First, r.Resource.Resource) is >= 0 and var i ? i : First.Length))
        {
            KubeList found = await from.ListAsync(resource, ns, stopping);
            matches += found.Items.Count(o => name.Length == 0 || o.Name == name);
            foreach (KubeObject item in found.Items.Where(o => (name.Length == 0 || o.Name == name) && !IsMadeAgain(o)))
            {
                made += await CreateAsync(resource, item, ns, stopping) ? 1 : 0;
            }
        }

        if (matches == 0 && kind.Length > 0)
        {
            throw new UpException($"the backup has no {$"{kind}/{name}".TrimEnd('/')} in the namespace {ns}",
                "write the kind in full, such as configmap; kapell backup list shows other backups");
        }

        return made;
    }

    private static bool IsMadeAgain(KubeObject item) =>
        item.Metadata.Items("ownerReferences").Any(static o => o.Bool("controller")) || item.Name == "kube-root-ca.crt";

    private async Task<bool> CreateAsync(GroupVersionResource resource, KubeObject item, string ns, CancellationToken stopping)
    {
        JsonObject json = Fresh(item.ToNode());
        try
        {
            await to.CreateAsync(resource, ns, json, stopping);
        }
        catch (StatusException e) when (e.Code == 409)
        {
            return false; // the object already exists
        }
        catch (StatusException e) when (e.Code == 422 && (json["spec"] as JsonObject)?.Remove("clusterIP") == true)
        {
            json["spec"]!.AsObject().Remove("clusterIPs"); // another service has taken the cluster IP
            return await CreateAsync(resource, KubeObject.From(json), ns, stopping);
        }
        catch (StatusException e)
        {
            output.WriteLine($"{resource.Resource}/{item.Name} was not restored: {e.Message}");
            return false;
        }

        output.WriteLine($"{resource.Resource}/{item.Name}");
        return true;
    }

    /// <summary>Removes the status and the fields of the metadata that the API server sets in each new object.</summary>
    internal static JsonObject Fresh(JsonObject json)
    {
        json.Remove("status");
        JsonObject metadata = json["metadata"]!.AsObject(); // every object has metadata
        foreach (string field in (string[])["uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink",
            "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences"])
        {
            metadata.Remove(field);
        }

        if ((string?)json["kind"] == "Pod")
        {
            json["spec"]?.AsObject().Remove("nodeName");
        }

        if ((string?)json["kind"] == "Job")
        {
            json["spec"]?.AsObject().Remove("selector"); // selector and pod labels hold the old job's uid
            foreach (string label in (string[])["controller-uid", "batch.kubernetes.io/controller-uid"])
            {
                (json["spec"]?["template"]?["metadata"]?["labels"] as JsonObject)?.Remove(label);
            }
        }

        return json;
    }

    /// <summary>Discovers the namespaced resources that support list and create, each in its group's preferred version.</summary>
    private async Task<IReadOnlyList<(GroupVersionResource Resource, string Kind)>> ResourcesAsync(CancellationToken stopping)
    {
        List<(GroupVersionResource, string)> all = [];
        KubeObject groups = await from.GetPathAsync("/apis", stopping);
        IEnumerable<string> versions = groups.Root.Items("groups").Select(static g => g.Get("preferredVersion").Text("groupVersion"));
        foreach (string version in versions.Prepend("v1"))
        {
            string[] parts = version.Split('/');
            string group = parts.Length > 1 ? parts[0] : "";
            KubeObject list = await from.GetPathAsync(group.Length == 0 ? "/api/v1" : "/apis/" + version, stopping);
            all.AddRange(list.Root.Items("resources").Where(static r => r.Bool("namespaced") && Has(r, "list") && Has(r, "create"))
                .Where(r => !r.Text("name").Contains('/') && !Left.Contains(r.Text("name")))
                .Select(r => (new GroupVersionResource(group, parts[^1], r.Text("name")), r.Text("kind"))));
        }

        return all;
    }

    private static bool Has(JsonElement resource, string verb) => resource.Items("verbs").Any(v => v.ToString() == verb);
}
