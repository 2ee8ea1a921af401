using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>A resource as discovery describes it.</summary>
/// <param name="Names">What a user may call it: plural, singular, kind, short names and categories.</param>
internal sealed record BackupResource(GroupVersionResource Id, string Kind, bool IsNamespaced, IReadOnlyList<string> Names)
{
    public bool IsBuiltIn { get; init; } = !Id.Group.Contains('.') || Id.Group.EndsWith(".k8s.io", StringComparison.Ordinal);

    /// <summary>The plural of a built-in resource, such as <c>pods</c>; empty for a custom one, which may have the same plural.</summary>
    public string BuiltIn => IsBuiltIn ? Id.Resource : "";

    public bool IsCalled(string word) => Names.Any(n => word.Equals(n, StringComparison.OrdinalIgnoreCase)
        || word.Equals($"{n}.{Id.Group}", StringComparison.OrdinalIgnoreCase));
}

/// <param name="IsNamed">True if the user asked for this object by its name.</param>
internal sealed record BackupObject(BackupResource Resource, KubeObject Value, bool IsNamed)
{
    public string Title => $"{Resource.Id.Resource}/{Value.Name}";

    public IEnumerable<JsonElement> Owners => Value.Metadata.Items("ownerReferences");
}

/// <summary>The objects of one namespace in a backup, and those of them that <c>--only</c> selects.</summary>
/// <param name="Client">The client of a temporary cluster that serves the backup.</param>
internal sealed record BackupObjects(KubeClient Client, KubeObject Namespace, IReadOnlyList<BackupResource> Kinds,
    IReadOnlyList<BackupObject> All, IReadOnlyList<BackupObject> Selected)
{
    /// <param name="kind">A name of a resource; empty for all.</param>
    /// <param name="name">The name of one object; empty for all.</param>
    /// <exception cref="UpException">The backup has no such namespace, kind or object.</exception>
    public static async Task<BackupObjects> ReadAsync(KubeClient client, string ns, string kind, string name, RestoreReport report,
        CancellationToken stopping)
    {
        KubeObject space = await FindAsync(client, Resources.Namespaces, new ObjectKey("", ns), stopping)
            ?? throw new UpException($"the backup has no namespace {ns}", "choose an earlier --at; kapell backup list shows other backups");
        IReadOnlyList<BackupResource> kinds = await DiscoverAsync(client, stopping);
        bool IsAsked(BackupResource resource) => kind.Length == 0 || resource.IsCalled(kind);
        List<BackupObject> all = [];
        foreach (BackupResource resource in kinds.Where(static r => r is { IsNamespaced: true, BuiltIn: not ("events" or "leases") }))
        {
            try
            {
                all.AddRange((await client.ListAsync(resource.Id, ns, stopping)).Items
                    .Select(o => new BackupObject(resource, o, o.Name == name && IsAsked(resource))));
            }
            catch (Exception e) when (e is StatusException or TimeoutException)
            {
                Action<string, string> say = IsAsked(resource) ? report.Failed : report.Note;
                say($"{resource.Id.GroupResource}", $"the backup's objects cannot be listed: {e.Message}");
            }
        }

        List<BackupObject> selected = [.. all.Where(o => IsAsked(o.Resource) && (name.Length == 0 || o.IsNamed))];
        if (selected.Count == 0 && kind.Length > 0)
        {
            throw new UpException($"the backup has no {$"{kind}/{name}".TrimEnd('/')} in the namespace {ns}",
                $"--only {ns} --dry-run shows what it has; kapell backup list shows other backups");
        }

        // An object's dependents were deleted with it, and a StatefulSet would make empty claims in place of its own.
        List<BackupObject> others = [.. all.Except(selected)];
        for (int i = 0; i < selected.Count; i++)
        {
            BackupObject owner = selected[i];
            selected.AddRange(others.Where(o => BelongsTo(o, owner)));
            others.RemoveAll(o => BelongsTo(o, owner));
        }

        return new BackupObjects(client, space, kinds, all, selected);
    }

    /// <returns>Null if the object or its resource does not exist.</returns>
    public static async Task<KubeObject?> FindAsync(KubeClient client, GroupVersionResource resource, ObjectKey key,
        CancellationToken stopping)
    {
        try
        {
            return await client.GetAsync(resource, key, stopping);
        }
        catch (StatusException e) when (e.Code == 404)
        {
            return null;
        }
    }

    public static bool BelongsTo(BackupObject item, BackupObject owner) => item.Owners.Any(o => o.Text("uid") == owner.Value.Uid)
        || (item.Resource.BuiltIn == "persistentvolumeclaims" && owner.Resource.BuiltIn == "statefulsets"
            && owner.Value.Spec.Items("volumeClaimTemplates").Any(t => item.Value.Name.TrimEnd("0123456789".ToCharArray())
                == $"{t.Get("metadata").Text("name")}-{owner.Value.Name}-"));

    /// <summary>Discovers the resources that support list and create, each in the most preferred version that has it.</summary>
    public static async Task<IReadOnlyList<BackupResource>> DiscoverAsync(KubeClient client, CancellationToken stopping)
    {
        // An aggregated API keeps its objects outside the store, and its server does not run beside a backup.
        KubeList services = await client.ListAsync(new GroupVersionResource("apiregistration.k8s.io", "v1", "apiservices"), "", stopping);
        IEnumerable<string> aggregated = services.Items.Where(static s => s.Spec.Has("service"))
            .Select(static s => $"{s.Spec.Text("group")}/{s.Spec.Text("version")}");
        IEnumerable<string> versions = (await client.GetPathAsync("/apis", stopping)).Root.Items("groups")
            .SelectMany(static g => g.Items("versions").Prepend(g.Get("preferredVersion"))).Select(static v => v.Text("groupVersion"));
        List<BackupResource> all = [];
        foreach (string version in versions.Prepend("v1").Except(aggregated))
        {
            GroupVersionKind api = GroupVersionKind.Of(version, "");
            GroupVersionResource Id(string plural) => new(api.Group, api.Version, plural);
            all.AddRange((await client.GetPathAsync(Id("").BasePath, stopping)).Root.Items("resources")
                .Where(static r => !r.Text("name").Contains('/') && Texts(r, "verbs").Intersect(["list", "create"]).Count() == 2)
                .Select(r => new BackupResource(Id(r.Text("name")), r.Text("kind"), r.Bool("namespaced"),
                    [r.Text("name"), r.Text("singularName"), r.Text("kind"), .. Texts(r, "shortNames"), .. Texts(r, "categories")])));
        }

        return [.. all.DistinctBy(static r => r.Id.GroupResource)];
    }

    private static IEnumerable<string> Texts(JsonElement resource, string name) => resource.Items(name).Select(static v => v.ToString());
}
