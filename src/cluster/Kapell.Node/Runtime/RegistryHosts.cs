using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using static Kapell.Node.Runtime.ContainerdSetting;

namespace Kapell.Node.Runtime;

/// <summary>
/// Writes containerd's <c>hosts.toml</c> files. An image is looked for in the node's own folder, then at the mirrors, then at its registry.
/// containerd reads the files for each pull.
/// </summary>
internal sealed class RegistryHosts(ClusterLayout layout, RuntimeSettings settings, int localPort)
{
    private const string Any = RuntimeSettings.AnyRegistry;
    private const string Heading = "# Written by kapell at each start.\n";

    public static string FolderOf(ClusterLayout layout) => Path.Combine(layout.Containerd, "certs.d");

    /// <exception cref="UpException">Somebody else has written the file of a registry that the settings name.</exception>
    public void Write()
    {
        string[] registries = settings.NoPullsBy is not null ? [Any]
            : [.. settings.Mirrors.Select(static m => m.Registry).Concat(settings.Authorities.Select(static a => a.Host))
                .Concat(settings.PlainHttp).Concat(settings.Unverified).Prepend(Any).Distinct()];
        foreach (string registry in registries)
        {
            string file = FileOf(registry);

            // The file for all registries is always Kapell's; earlier releases wrote it without the header that IsOwn looks for.
            if (registry != Any && File.Exists(file) && !IsOwn(file))
            {
                throw new UpException($"{file} was not written by kapell, and the settings name {registry} too", "remove one of them");
            }

            Directory.CreateDirectory(Path.GetDirectoryName(file)!);
            UnsyncedFile.Replace(file, Encoding.UTF8.GetBytes(Toml(registry)), DurableFile.Public);
        }

        foreach (string stale in Directory.GetDirectories(FolderOf(layout)).Select(static d => Path.Combine(d, "hosts.toml"))
            .Except(registries.Select(FileOf)).Where(static f => File.Exists(f) && IsOwn(f)))
        {
            File.Delete(stale);
            if (Path.GetDirectoryName(stale) is { } folder && Directory.GetFileSystemEntries(folder).Length == 0)
            {
                Directory.Delete(folder); // even an empty one hides the file for all registries
            }
        }
    }

    internal string Toml(string registry)
    {
        const string Pulls = "  capabilities = [\"pull\", \"resolve\"]\n";
        string local = Quote($"http://127.0.0.1:{localPort}");
        if (settings.NoPullsBy is not null)
        {
            return $"{Heading}server = {local}\n[host.{local}]\n{Pulls}";
        }

        StringBuilder text = new(Heading);
        text.Append(settings.PlainHttp.Contains(registry) ? $"server = {Quote("http://" + registry)}\n" : TrustOf(registry, ""));
        text.Append($"[host.{local}]\n{Pulls}");
        foreach (Uri url in settings.Mirrors.Where(m => m.Registry == registry)
            .Concat(settings.Mirrors.Where(static m => m.Registry == Any))
            .Select(static m => m.Url).Distinct())
        {
            text.Append($"[host.{Quote(url.AbsoluteUri.TrimEnd('/'))}]\n{Pulls}{TrustOf(url.Authority, "  ")}");
            text.Append(url.AbsolutePath.Split('/').Contains("v2") ? "  override_path = true\n" : "");
        }

        return text.ToString();
    }

    // A power cut may leave an empty file.
    private static bool IsOwn(string file) => File.ReadAllText(file) is var text
        && (text.Length == 0 || text.StartsWith(Heading, StringComparison.Ordinal));

    private string FileOf(string registry) => Path.Combine(FolderOf(layout), registry == Any ? "_default" : registry, "hosts.toml");

    private string TrustOf(string host, string indent) =>
        settings.Unverified.Contains(host) ? $"{indent}skip_verify = true\n" : AuthoritiesOf(host, indent);

    private string AuthoritiesOf(string host, string indent) =>
        settings.Authorities.Where(a => a.Host == host || a.Host == Any).Select(static a => Quote(a.File)).Distinct().ToArray()
            is [_, ..] files ? $"{indent}ca = [{string.Join(", ", files)}]\n" : "";
}
