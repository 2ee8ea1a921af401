using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Machinery;
using Kapell.Machinery.Settings;
using Kapell.Network.Dns;
using Kapell.Traffic.Ingress;

namespace Kapell.Cluster.Moving;

/// <summary>Reads the objects for a <see cref="MoveCheck"/>, from files or from a running cluster.</summary>
internal static class MovingObjects
{
    private static readonly string[] Kinds =
    [
        "Ingress", "IngressClass", "Service", "NetworkPolicy", "PersistentVolumeClaim", "PersistentVolume", "StorageClass", "Deployment",
        "StatefulSet", "DaemonSet", "CronJob", "CustomResourceDefinition",
    ];

    private static readonly string[] Scripts =
    [
        ".sh", ".py", ".tf", ".tftpl", ".nix", ".bu", ".j2", ".tpl", ".gotmpl", ".jsonnet", ".libsonnet", ".cfg", ".conf", ".toml", ".md",
    ];

    /// <param name="places">Files, and folders that are read recursively.</param>
    /// <param name="space">The namespace of objects that name none.</param>
    /// <param name="unreadable">Gets a message for each file that is not a manifest.</param>
    /// <param name="others">Gets those files, and the scripts and templates.</param>
    public static List<KubeObject> OfFiles(IReadOnlyList<string> places, string space, List<string> unreadable, List<KubeObject> others)
    {
        List<KubeObject> objects = [];
        foreach (string file in places.SelectMany(FilesOf))
        {
            byte[] content = [];
            void Keep() => others.Add(AddOnCheck.FileOf(file, TextOf(file, Encoding.UTF8.GetString(content))));
            try
            {
                content = SettingsDocument.ReadBytes(file, File.OpenRead);
                if (IsScript(file) && !places.Contains(file))
                {
                    Keep();
                    continue;
                }

                objects.AddRange(ManifestFiles.Parse(content, file).Select(o => AsStored(o, space, file)));
            }
            catch (Exception e) when (e is FormatException or InvalidOperationException)
            {
                unreadable.Add(e is FormatException ? e.Message : $"{file}: a field has a value of the wrong type");
                Keep();
            }
        }

        return objects;
    }

    /// <summary>Lists the kinds that matter. Of the Secrets it gets only those that annotations and Middlewares name.</summary>
    public static async Task<List<KubeObject>> OfClusterAsync(KubeClient client, IReadOnlyList<string> classes, CancellationToken stopping)
    {
        List<KubeObject> objects = [];
        async Task ListAsync(string group, string version, string plural, string kind)
        {
            foreach (KubeObject item in (await client.ListAsync(new GroupVersionResource(group, version, plural), "", stopping)).Items)
            {
                JsonObject json = item.ToNode(); // The items of a built-in kind's list do not name their kind.
                (json["apiVersion"], json["kind"]) = ($"{group}/{version}".TrimStart('/'), kind);
                objects.Add(KubeObject.From(json));
            }
        }

        foreach (ResourceDefinition kind in BuiltinResources.All.Where(static k => Kinds.Contains(k.Kind)))
        {
            await ListAsync(kind.Group, kind.Version, kind.Plural, kind.Kind);
        }

        foreach (KubeObject custom in objects.FindAll(static o => MoveCheck.IsOfK3s(o.Spec.Text("group"))))
        {
            string version = custom.Spec.Items("versions").First(static v => v.Bool("storage")).Text("name");
            JsonElement names = custom.Spec.Get("names");
            await ListAsync(custom.Spec.Text("group"), version, names.Text("plural"), names.Text("kind"));
        }

        await ListAsync("", "v1", "configmaps", "ConfigMap");
        objects.RemoveAll(static o => o.Kind == "ConfigMap" && o.Key != CustomZones.Key && IngressGuards.Of(o.Kind, o) is null);

        HashSet<ObjectKey> named = [];
        IngressCheck.Run(objects, classes, key =>
        {
            named.Add(key);
            return null;
        });
        foreach (ObjectKey key in named.Where(static k => k.Name.Length > 0))
        {
            try
            {
                objects.Add(await client.GetAsync(Resources.Secrets, key, stopping));
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // The check reports the missing Secret at its Ingress.
            }
        }

        return objects;
    }

    /// <summary>Returns the text to search: of Markdown only the commands, because prose also names unused add-ons.</summary>
    private static string TextOf(string file, string content) => Path.GetExtension(file) == ".md"
        ? string.Join('\n', content.Split('\n').Where(static line => line.Trim().Split(' ')[0] is "helm" or "curl"))
        : FlatText.OfText(content, mayBeYaml: !IsScript(file));

    private static bool IsScript(string file) => Scripts.Contains(Path.GetExtension(file));

    private static IEnumerable<string> FilesOf(string place) => !Directory.Exists(place) ? [place]
        : Directory.EnumerateFiles(place, "*", new EnumerationOptions { RecurseSubdirectories = true })
            .Where(static file => ManifestFiles.IsManifest(file) || IsScript(file)).Order(StringComparer.Ordinal);

    private static KubeObject AsStored(JsonObject json, string space, string file)
    {
        json.ObjectOrNew("metadata")["name"] ??= file; // A Kustomization has no name.
        if (!BuiltinResources.All.Any(kind => kind.Kind == json.Text("kind") && !kind.Namespaced))
        {
            json.ObjectOrNew("metadata")["namespace"] ??= space;
        }

        foreach ((string key, string text) in json.TextMap("stringData"))
        {
            json.ObjectOrNew("data")[key] = Convert.ToBase64String(Encoding.UTF8.GetBytes(text));
        }

        return KubeObject.From(json);
    }
}
