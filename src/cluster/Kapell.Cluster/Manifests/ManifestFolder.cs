using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery.Settings;

namespace Kapell.Cluster.Manifests;

/// <summary>
/// Applies the manifests of a folder, and again each file that changes. It never deletes an object, so a folder that is missing for a
/// moment does no harm.
/// </summary>
internal sealed class ManifestFolder(string folder, Func<KubeClient> connect, TimeProvider time)
{
    public static readonly TimeSpan Every = TimeSpan.FromSeconds(2);
    private const int ShownMax = 3;
    private static readonly EnumerationOptions Visible = new() { RecurseSubdirectories = true, MaxRecursionDepth = 8 };
    private readonly Dictionary<string, string> _applied = new(StringComparer.Ordinal); // the SHA-256 of each file
    private readonly Dictionary<string, string[]> _objects = new(StringComparer.Ordinal); // by file

    /// <returns>What is applied, for the start's output.</returns>
    /// <exception cref="UpException">Some files cannot be applied. The others are.</exception>
    public async Task<string> ApplyAsync(CancellationToken stopping)
    {
        if (!Directory.Exists(folder))
        {
            throw new UpException($"there is no folder {folder}", "create it, or remove the setting apply");
        }

        string[] files = [.. Directory.EnumerateFiles(folder, "*", Visible).Where(ManifestFiles.IsManifest).Order(StringComparer.Ordinal)];
        foreach (string gone in _objects.Keys.Except(files).ToArray())
        {
            _applied.Remove(gone);
            _objects.Remove(gone);
        }

        // A file may need the namespace or the definition of a later one, so failed files get another try while others succeed.
        List<string> faults = await ApplyChangedAsync(files, stopping);
        for (int before = files.Length; faults.Count > 0 && faults.Count < before;)
        {
            before = faults.Count;
            faults = await ApplyChangedAsync(files, stopping);
        }

        return faults.Count == 0 ? $"{CountedNoun.Of(files.Length, "file")} of {folder}" : throw new UpException(
            string.Join('\n', faults.Take(ShownMax)) + (faults.Count > ShownMax ? $"\nand {faults.Count - ShownMax} more files" : ""),
            "correct the file; it is applied again by itself");
    }

    private async Task<List<string>> ApplyChangedAsync(string[] files, CancellationToken stopping)
    {
        List<string> faults = [];
        foreach (string file in files)
        {
            try
            {
                // Nix, rsync and image builds can change a file and keep its size and time.
                byte[] content = SettingsDocument.ReadBytes(file, File.OpenRead);
                string stamp = Convert.ToHexString(SHA256.HashData(content));
                if (_applied.GetValueOrDefault(file) != stamp)
                {
                    IReadOnlyList<JsonObject> objects = ManifestFiles.Parse(content, file);
                    Claim(file, objects);
                    using KubeClient client = connect();
                    await new Applier(client, "kapell-apply", time).ApplyAsync(objects, "default", stopping);
                    _applied[file] = stamp;
                }
            }
            catch (Exception e) when (!stopping.IsCancellationRequested && e is not HttpRequestException)
            {
                faults.Add(e.Message.StartsWith(file, StringComparison.Ordinal) ? e.Message : $"{file}: {e.Message}");
            }
        }

        return faults;
    }

    /// <summary>Refuses an object that another file has, because each start or edit would switch it between the two.</summary>
    private void Claim(string file, IReadOnlyList<JsonObject> objects)
    {
        string[] names = [.. objects.Select(
            static o => $"{o["kind"]}.{$"{o["apiVersion"]}".Split('/').SkipLast(1).FirstOrDefault() ?? "core"} "
            + $"{o["metadata"]?["namespace"] ?? "default"}/{o["metadata"]?["name"]}")];
        if (_objects.FirstOrDefault(o => o.Key != file && o.Value.Intersect(names).Any()) is { Key: { } other, Value: { } taken })
        {
            throw new FormatException($"{taken.Intersect(names).First()} is also in {other}; keep it in one file");
        }

        _objects[file] = names;
    }
}
