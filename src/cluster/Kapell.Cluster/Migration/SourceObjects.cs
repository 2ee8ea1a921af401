using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Migration;

/// <summary>Reads all objects of a running cluster, and keeps them in an encrypted file with one object in each line.</summary>
internal static class SourceObjects
{
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <param name="earlier">
    /// A reading from before the pods were stopped, or null. It stands in for custom objects whose conversion webhook has stopped.
    /// </param>
    public static async Task<List<BackupObject>> ReadAsync(KubeClient client, IReadOnlyList<BackupObject>? earlier, Action<string> say,
        CancellationToken stopping)
    {
        Dictionary<string, KubeObject> definitions = (await client.ListAsync(Definitions, "", stopping)).Items.ToDictionary(d => d.Name);
        List<BackupObject> all = [];
        foreach (BackupResource found in await BackupObjects.DiscoverAsync(client, stopping))
        {
            if (found.BuiltIn is "events" or "leases")
            {
                continue;
            }

            // The storage version needs no conversion webhook, which does not run while the target is filled.
            KubeObject? definition = definitions.GetValueOrDefault($"{found.Id.GroupResource}");
            string version = definition?.Spec.Items("versions").Where(static v => v.Bool("storage") && v.Bool("served"))
                .Select(static v => v.Text("name")).FirstOrDefault() ?? found.Id.Version;
            BackupResource resource = found with { Id = new(found.Id.Group, version, found.Id.Resource), IsBuiltIn = definition is null };
            try
            {
                KubeList list = await client.ListAsync(resource.Id, "", new ListOptions { Limit = 250 }, stopping);
                all.AddRange(list.Items.Select(item => new BackupObject(resource, item, IsNamed: false)));
            }
            catch (Exception e) when (e is StatusException or TimeoutException)
            {
                if (earlier is null || definition?.Spec.Get("conversion").Text("strategy") != "Webhook")
                {
                    throw new UpException($"the old cluster does not list its {resource.Id.GroupResource}: {e.Message}",
                        "mend that, and use an administrator's kubeconfig");
                }

                say($"{resource.Id.GroupResource} are taken as they were before their conversion webhook stopped");
                all.AddRange(earlier.Where(item => item.Resource.Id == resource.Id));
            }
        }

        return all;
    }

    public static void Save(MigrationRecord record, IEnumerable<BackupObject> objects)
    {
        using FileDraft draft = new(record.ObjectsFile);
        Write(draft.Stream, record.EnsureKey(), objects);
        draft.Commit();
    }

    /// <summary>Reads the saved objects. The file is unencrypted if an earlier release began the move.</summary>
    public static List<BackupObject> Load(MigrationRecord record)
    {
        bool isSealed = SealedFile.IdOf(SealedFile.HeadOf(record.ObjectsFile)) is not null;
        using FileStream file = File.OpenRead(record.ObjectsFile);
        using StreamReader lines = new(isSealed ? SealedFile.Read(file, File.ReadAllText(record.KeyFile)) : file);
        List<BackupObject> objects = [];
        while (lines.ReadLine() is { } line)
        {
            objects.Add(Parse(line));
        }

        return objects;
    }

    private static void Write(Stream file, string key, IEnumerable<BackupObject> objects)
    {
        using Stream lines = SealedFile.Write(file, key);
        foreach ((BackupResource resource, KubeObject value, _) in objects)
        {
            lines.Write(JsonBytes.Of(new JsonObject
            {
                ["group"] = resource.Id.Group,
                ["version"] = resource.Id.Version,
                ["resource"] = resource.Id.Resource,
                ["kind"] = resource.Kind,
                ["builtIn"] = resource.IsBuiltIn,
                ["object"] = value.ToNode(),
            }));
            lines.Write("\n"u8);
        }
    }

    private static BackupObject Parse(string line)
    {
        JsonObject json = JsonBytes.ParseObject(Encoding.UTF8.GetBytes(line));
        KubeObject value = KubeObject.From(json.ObjectOrNew("object"));
        GroupVersionResource id = new(json.Text("group"), json.Text("version"), json.Text("resource"));
        BackupResource resource = new(id, json.Text("kind"), value.Namespace.Length > 0, []) { IsBuiltIn = json.Bool("builtIn") };
        return new BackupObject(resource, value, IsNamed: false);
    }
}
