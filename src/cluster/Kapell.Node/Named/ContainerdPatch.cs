using Kapell.Base;
using Kapell.Node.Runtime;

namespace Kapell.Node.Named;

/// <summary>Translates one of kind's patches for containerd, or the <c>hosts.toml</c> files that its nodes mount.</summary>
internal sealed class ContainerdPatch(KindFlags flags, KindMounts mounts)
{
    /// <summary>The folder of <c>hosts.toml</c> files that kind's nodes read without a patch.</summary>
    public const string UsualHosts = "/etc/containerd/certs.d";

    private const int NodePortMin = 30000, NodePortMax = 32767;

    /// <summary>The keys that have no counterpart.</summary>
    public List<string> Refused { get; } = [];

    public List<string> Warnings { get; } = [];

    public void Translate(string patch) => Parse("this patch", patch).ForEach(Read);

    /// <returns>False if no file is mounted in the folder.</returns>
    public bool ReadHosts(string folder)
    {
        string[] files = [.. mounts.Find(folder, "hosts.toml")];
        foreach (string file in files)
        {
            Parse(file, File.ReadAllText(mounts.OnHost(file)!)).ForEach(entry => ReadHost(file, entry)); // Find has found it
        }

        return files.Length > 0;
    }

    private static Uri? UrlOf(string endpoint)
    {
        string text = endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : "https://" + endpoint;
        return Uri.TryCreate(text, UriKind.Absolute, out Uri? url) ? url : null;
    }

    private List<TomlEntry> Parse(string source, string text)
    {
        try
        {
            return TomlEntry.ReadAll(text);
        }
        catch (FormatException e)
        {
            Refused.Add($"{source} ({e.Message})");
            return [];
        }
    }

    private void Read(TomlEntry entry)
    {
        // The CRI plugin has another name in each version of containerd's configuration.
        bool isOfCri = entry.Path is
            ["plugins", "cri" or "io.containerd.grpc.v1.cri" or "io.containerd.cri.v1.images" or "io.containerd.cri.v1.runtime", ..];
        string[] path = isOfCri ? ["cri", .. entry.Path[2..]] : entry.Path;
        switch (path, entry.Items)
        {
            case (["version"], _):
            case var _ when entry.Value is null:
                break;
            case (["cri", "registry", "mirrors", var registry, "endpoint"], _):
                Array.ForEach(entry.Items, endpoint => AddMirror(registry, endpoint));
                break;
            case (["cri", "registry", "configs", var host, "tls", "insecure_skip_verify"], [var skips]):
                flags.Add("insecure-registry", skips == "true" ? host : "");
                break;
            case (["cri", "registry", "configs", var host, "tls", "ca_file"], [var file]):
                AddAuthority(host, file);
                break;
            case (["cri", "registry", "config_path"], [var folder]):
                if (folder.Length > 0 && !ReadHosts(folder.TrimEnd('/')))
                {
                    Warnings.Add($"no hosts.toml is mounted in {folder}. In place of a script that writes one, use --registry, "
                        + "or --registry-mirror localhost:5001=http://localhost:5001");
                }

                break;
            case ([.., "SystemdCgroup" or "snapshotter" or "sandbox_image"], _):
                Warnings.Add($"{path[^1]} is left out: kapell chooses it for this machine");
                break;
            default:
                AddSetting(string.Join('.', path.Select(ContainerdSetting.KeyOf)), entry);
                break;
        }
    }

    private void ReadHost(string file, TomlEntry entry)
    {
        string folder = file[..file.LastIndexOf('/')];
        string registry = Path.GetFileName(folder) == "_default" ? RuntimeSettings.AnyRegistry : Path.GetFileName(folder);
        string host = entry.Path is ["host", var address, ..] ? UrlOf(address)?.Authority ?? address : registry;
        switch (entry.Path, entry.Items)
        {
            case (["host", var endpoint], []):
                AddMirror(registry, endpoint);
                break;
            case (["server"], [var server]) when server.TrimEnd('/') == "http://" + registry:
                flags.Add("plain-http-registry", registry);
                break;
            case (["server"], [var server]) when UrlOf(server)?.Authority.Replace("registry-1.", "", StringComparison.Ordinal) != registry:
                AddMirror(registry, server);
                break;
            case ([.., "skip_verify"], [var skips]):
                flags.Add("insecure-registry", skips == "true" ? host : "");
                break;
            case ([.., "ca"], _):
                Array.ForEach(entry.Items, authority => AddAuthority(host, Path.Combine(folder, authority)));
                break;
            case (["host" or "server"] or [.., "capabilities" or "override_path"], _):
                break; // a node only pulls, and takes a mirror's path as it is if that has /v2
            default:
                Refused.Add($"{entry.Path[^1]} in {file}");
                break;
        }
    }

    private void AddMirror(string registry, string endpoint)
    {
        if (UrlOf(endpoint) is not { } url)
        {
            Refused.Add($"the endpoint of {registry} (it is no URL)");
            return;
        }

        bool isContainer = url is { HostNameType: UriHostNameType.Dns, IsLoopback: false } && !url.Host.Contains('.');
        string authority = url.Authority;
        if (url is { IsLoopback: true, Port: >= NodePortMin and <= NodePortMax })
        {
            authority = $"{KindFlags.ServerHost}:{url.Port}"; // the proxy opens no node ports on loopback
        }
        else if (url.Host == "host.docker.internal")
        {
            authority = $"localhost:{url.Port}";
        }
        else if (isContainer && UrlOf(registry) is { IsLoopback: true })
        {
            authority = registry; // kind's local registry is a container, which publishes this port on the host
        }
        else if (isContainer)
        {
            Warnings.Add($"if {url.Host} is a Docker container, nodes cannot resolve it; "
                + $"add --registry-mirror {registry}=http://localhost:PORT with its published port");
        }

        string user = url.UserInfo.Length > 0 ? url.UserInfo + "@" : ""; // the flag's check explains why it is refused
        flags.Add("registry-mirror", $"{registry}={url.Scheme}://{user}{authority}{url.AbsolutePath.TrimEnd('/')}");
    }

    private void AddAuthority(string host, string file)
    {
        if (mounts.OnHost(file) is { } source)
        {
            flags.Add("registry-ca", $"{host}={source}");
        }
        else
        {
            Refused.Add($"the CA of {host} (no mount has {file})");
        }
    }

    private void AddSetting(string key, TomlEntry entry)
    {
        string setting = $"{key}={(entry.Value is ['\'', ..] ? ContainerdSetting.Quote(entry.Items[0]) : entry.Value)}";
        try
        {
            _ = ContainerdSetting.Parse(setting);
            flags.Add("containerd-setting", setting);
        }
        catch (FlagException e)
        {
            Refused.Add($"{entry.Path[^1]} ({e.Message})");
        }
    }
}
