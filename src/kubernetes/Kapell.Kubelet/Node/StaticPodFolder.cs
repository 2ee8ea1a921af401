using System.Runtime.Versioning;
using System.Security.Cryptography;
using Kapell.Machinery.Settings;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Node;

/// <summary>
/// Reads the manifests of <c>--pod-manifest-path</c>, and gives each pod its UID. A new pod's UID is the hash of its file. The pod keeps
/// that UID, and so its containers, for as long as a file decodes to the same pod. Only the relist loop calls this class.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class StaticPodFolder(KubeletOptions options, ILogger log)
{
    private const int BytesMax = 10 << 20;
    private static readonly string[] Endings = [".yaml", ".yml", ".json"];
    private Dictionary<string, (string Hash, StaticPodManifest? Manifest)> _files = [];
    private Dictionary<string, string>? _uids; // by the manifest's digest
    private HashSet<string> _logged = [];

    // Lines of "DIGEST UID", so that a pod also keeps its UID over a restart of the kubelet.
    private string UidsFile => Path.Combine(options.RootDir, "static-pod-uids");

    /// <summary>Returns the pods that should run, by UID: one for each name. A bad file is logged once and skipped.</summary>
    public Dictionary<string, StaticPodManifest> Read()
    {
        List<string> faults = [];
        _uids ??= ReadUids();
        _files = Files().ToDictionary(static path => path, path => Read(path, faults));
        Dictionary<string, StaticPodManifest> pods = [];

        // A copy's name is longer than the original's, or has another ending: web-backup.yaml, web.bak.
        foreach (var files in _files.Where(static f => f.Value.Manifest is not null)
            .OrderBy(static f => !Endings.Contains(Path.GetExtension(f.Key))).ThenBy(static f => f.Key.Length)
            .ThenByDescending(static f => f.Key, StringComparer.Ordinal).GroupBy(static f => f.Value.Manifest!.Key))
        {
            (string path, (string hash, StaticPodManifest? manifest)) = files.First();
            pods[_uids.GetValueOrDefault(manifest!.Digest, hash)] = manifest;
            faults.AddRange(files.Skip(1).Select(f => $"{f.Key}: ignored, because {path} also defines the pod {files.Key}; remove one"));
        }

        Keep(pods.ToDictionary(static p => p.Value.Digest, static p => p.Key), faults);
        faults.Where(f => !_logged.Contains(f)).ToList().ForEach(Warn);
        _logged = [.. faults];
        return pods;
    }

    // Dot files are skipped: editors and kubeadm write to one and then rename it.
    private IEnumerable<string> Files() => File.Exists(options.StaticPodDir) ? [options.StaticPodDir]
        : Directory.Exists(options.StaticPodDir)
            ? Directory.EnumerateFiles(options.StaticPodDir).Where(static f => !Path.GetFileName(f).StartsWith('.'))
        : [];

    private (string Hash, StaticPodManifest? Manifest) Read(string path, List<string> faults)
    {
        // Upstream runs these files too, but renaming a manifest is how people switch its pod off.
        if (path != options.StaticPodDir && Endings.Any(ending => Path.GetFileName(path).Contains(ending, StringComparison.Ordinal))
            && !Endings.Contains(Path.GetExtension(path)))
        {
            faults.Add($"{path}: ignored, because its name goes on after .yaml, .yml or .json; rename it to run its pod");
            return ("", null);
        }

        try
        {
            // A pipe or device has length 0 too, and reading it could block.
            if (((FileInfo?)File.ResolveLinkTarget(path, returnFinalTarget: true) ?? new FileInfo(path)).Length is 0 or > BytesMax)
            {
                faults.Add($"{path}: ignored, because it is empty, not a regular file, or larger than {BytesMax >> 20} MiB");
                return ("", null);
            }

            byte[] content = File.ReadAllBytes(path);
            string hash = Convert.ToHexStringLower(SHA256.HashData(content))[..32];
            return _files.TryGetValue(path, out var known) && known.Hash == hash ? known : (hash, Decode(path, content, hash));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            faults.Add($"{path}: {e.Message}");
            return ("", null);
        }
    }

    private StaticPodManifest? Decode(string path, byte[] content, string hash)
    {
        try
        {
            try
            {
                return StaticPodManifest.Decode(SettingsDocument.Parse(path, content), options.NodeName, Warn);
            }
            catch (FormatException e) when (Directory.Exists(options.PodDir(hash)))
            {
                Warn($"{e.Message}; an earlier release started this pod, so it runs until the file changes");
                return StaticPodManifest.Unchecked(SettingsDocument.Parse(path, content), options.NodeName);
            }
        }
        catch (Exception e)
        {
            Warn(e is FormatException ? e.Message : $"{path}: {Log.Text(e)}");
            return null;
        }
    }

    private Dictionary<string, string> ReadUids() => (File.Exists(UidsFile) ? File.ReadAllLines(UidsFile) : [])
        .Select(static line => line.Split(' ')).Where(static words => words is [_, { Length: 32 }])
        .DistinctBy(static words => words[0]).ToDictionary(static words => words[0], static words => words[1]);

    private void Keep(Dictionary<string, string> uids, List<string> faults)
    {
        bool isChanged = uids.Count != _uids!.Count || uids.Except(_uids).Any();
        _uids = uids;
        try
        {
            if (isChanged)
            {
                DurableFile.WriteText(UidsFile, string.Concat(uids.Select(static u => $"{u.Key} {u.Value}\n")));
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            faults.Add($"{UidsFile}: {e.Message}; a pod whose file is edited may restart with the kubelet");
        }
    }

    private void Warn(string message) => Log.StaticPodFault(log, message);
}
