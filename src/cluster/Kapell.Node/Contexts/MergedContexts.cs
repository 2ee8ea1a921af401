using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Node.Contexts;

/// <summary>
/// Keeps a cluster's context in users' kubeconfigs. Each entry has an extension that names the data folder, and only entries with it are
/// ever replaced or removed. The data folder lists the files.
/// </summary>
/// <param name="name">The name of the context, its cluster and its user.</param>
internal sealed class MergedContexts(ClusterLayout layout, string name, TimeProvider time, TextWriter output)
{
    private const string Extension = "kapell";
    private static readonly string[] Kinds = ["cluster", "user", "context"];
    private string? _renewed; // the credentials that the files have

    /// <summary>True if the context was ever merged into a file.</summary>
    public bool Exist => File.Exists(ListFile);

    private string ListFile => layout.ConfFile("kubeconfigs.json");

    /// <summary>None if a power cut has emptied the list. The contexts then stay as they are until the next merge.</summary>
    private UserFile[] Files => !Exist || SpareCopy.IsGarbage(File.ReadAllBytes(ListFile)) ? []
        : [.. JsonElement.Parse(File.ReadAllBytes(ListFile)).Items("files")
            .Select(static f => new UserFile(f.Text("path"), f.Text("account") is { Length: > 0 } account ? account : null))];

    /// <summary>Adds the context to a file, and makes it the current one.</summary>
    /// <exception cref="UpException">The file has another entry of this name.</exception>
    public async Task MergeAsync(UserFile file, int port, CancellationToken stopping)
    {
        JsonArray files =
            new([.. Files.Union([file]).Select(static f => new JsonObject { ["path"] = f.FullName, ["account"] = f.Account })]);
        await file.EditAsync(text =>
        {
            KubeconfigEditor config = new(file.FullName, text);
            foreach (string kind in Kinds)
            {
                JsonObject? entry = config.Entries(kind + "s").FirstOrDefault(e => e.Text("name") == name);
                if (entry is null)
                {
                    config.Add(kind + "s", new JsonObject { ["name"] = name, [kind] = BodyOf(kind, port) });
                }
                else if (!IsOwn(entry, kind))
                {
                    throw new UpException($"{file.FullName} has a {kind} {name} that is not of {layout.DataDir}",
                        $"kubectl config delete-{kind} {name}, or name another file in KUBECONFIG");
                }
            }

            Renew(config, port);
            config.CurrentContext = name;

            // The list comes before the kubeconfig, so that a crash leaves no entry that delete would miss.
            DurableFile.WriteText(ListFile, new JsonObject { ["files"] = files }.ToJsonString());
            return config.ToString();
        }, time, stopping);
    }

    /// <summary>Merges into the calling user's file. A failure is only reported, because the cluster works without.</summary>
    /// <returns>The kubeconfig to use.</returns>
    public async Task<string> TryMergeAsync(int port, CancellationToken stopping)
    {
        try
        {
            UserFile file = await UserFile.OfCallerAsync(stopping);
            await MergeAsync(file, port, stopping);
            output.WriteLine($"  kubectl's context is {name}");
            return file.FullName;
        }
        catch (Exception e) when (IsOfFile(e))
        {
            output.WriteLine($"  the context {name} was not added: {ProblemException.Show(e)}");
            return layout.Kubeconfig;
        }
    }

    /// <summary>Writes changed certificates or a changed port into the files that still have the context.</summary>
    public async Task RenewAsync(int port, CancellationToken stopping)
    {
        if (Exist && Encoded("ca.crt") + Encoded("admin.crt") is var credentials && credentials != _renewed)
        {
            _renewed = credentials;
            await EditAllAsync("renewed in", config => Renew(config, port), stopping);
        }
    }

    public Task RemoveAsync(CancellationToken stopping) => EditAllAsync("removed from", config =>
    {
        (string Kind, JsonObject Entry)[] own = OwnEntries(config);
        foreach ((string kind, JsonObject entry) in own)
        {
            config.Remove(kind + "s", entry);
            if (kind == "context" && config.CurrentContext == entry.Text("name"))
            {
                config.CurrentContext = ""; // falling back to another context could send the next command to production
            }
        }

        return own.Length > 0;
    }, stopping);

    private static bool IsOfFile(Exception e) => e is IOException or UnauthorizedAccessException or FormatException or UpException;

    /// <param name="edit">Returns true if it has changed something.</param>
    private async Task EditAllAsync(string verb, Func<KubeconfigEditor, bool> edit, CancellationToken stopping)
    {
        foreach (UserFile file in Files.Where(static f => File.Exists(f.FullName)))
        {
            try
            {
                await file.EditAsync(text => new KubeconfigEditor(file.FullName, text) is var config && edit(config) ? $"{config}" : text,
                    time, stopping);
            }
            catch (Exception e) when (IsOfFile(e))
            {
                output.WriteLine(VisibleText.Line($"the context {name} was not {verb} {file.FullName}: {e.Message}"));
            }
        }
    }

    /// <summary>Replaces the outdated clusters and users. A context stays as it is, with the namespace that its user has chosen.</summary>
    private bool Renew(KubeconfigEditor config, int port)
    {
        (string Kind, JsonObject Entry)[] outdated =
            [.. OwnEntries(config).Where(e => e.Kind != "context" && !JsonNode.DeepEquals(e.Entry[e.Kind], BodyOf(e.Kind, port)))];
        foreach ((string kind, JsonObject entry) in outdated)
        {
            config.Remove(kind + "s", entry);
            config.Add(kind + "s", new JsonObject { ["name"] = entry.Text("name"), [kind] = BodyOf(kind, port) });
        }

        return outdated.Length > 0;
    }

    private (string Kind, JsonObject Entry)[] OwnEntries(KubeconfigEditor config) =>
        [.. Kinds.SelectMany(kind => config.Entries(kind + "s").Where(e => IsOwn(e, kind)).Select(e => (kind, e)))];

    private bool IsOwn(JsonObject entry, string kind) => entry[kind].Items("extensions").OfType<JsonObject>()
        .Any(e => e.Text("name") == Extension && e["extension"].Text("folder") == layout.DataDir);

    private JsonObject BodyOf(string kind, int port)
    {
        JsonObject body = kind switch
        {
            "cluster" => new() { ["server"] = $"https://127.0.0.1:{port}", ["certificate-authority-data"] = Encoded("ca.crt") },
            "user" => new() { ["client-certificate-data"] = Encoded("admin.crt"), ["client-key-data"] = Encoded("admin.key") },
            _ => new() { ["cluster"] = name, ["user"] = name },
        };
        body["extensions"] = new JsonArray(
            new JsonObject { ["name"] = Extension, ["extension"] = new JsonObject { ["folder"] = layout.DataDir } });
        return body;
    }

    private string Encoded(string file) => Convert.ToBase64String(File.ReadAllBytes(layout.PkiFile(file)));
}
