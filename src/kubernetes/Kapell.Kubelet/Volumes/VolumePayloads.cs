using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>Builds the files of configMap, secret, downwardAPI and projected volumes.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumePayloads(IObjectSource objects, TokenCache tokens, TrustBundles bundles, PodCertificates certificates,
    KubeletOptions options, Func<string, decimal> allocatable)
{
    private const long DefaultMode = 0x1A4; // 0644
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>Begins a pass over a pod's volumes.</summary>
    public PodPayload Begin(Pod pod) => new(new SourceData(objects, pod.Namespace) { HasBinaryData = true });

    public async Task<Dictionary<string, PayloadFile>> BuildAsync(
        Pod pod, JsonElement volume, PodPayload files, IReadOnlyList<string> podIps, CancellationToken cancellation)
    {
        files.BeginVolume();
        JsonElement projected = volume.Get("projected");
        if (projected.ValueKind != JsonValueKind.Object)
        {
            foreach ((string field, string nameField) in ((string, string)[])[("configMap", "name"), ("secret", "secretName"),
                ("downwardAPI", "")])
            {
                if (volume.Has(field))
                {
                    JsonElement source = volume.Get(field);
                    await AddAsync(pod, field, source, source.Text(nameField), source.Long("defaultMode", DefaultMode), files, podIps,
                        cancellation);
                }
            }

            return files.Files;
        }

        long mode = projected.Long("defaultMode", DefaultMode);
        foreach ((int index, JsonElement source) in projected.Items("sources").Index())
        {
            if (source.Get("podCertificate") is { ValueKind: JsonValueKind.Object } wanted)
            {
                (string key, string chain) = await certificates.GetAsync(pod, volume.Text("name"), index, wanted, cancellation);
                AddCredential(pod, wanted.Text("credentialBundlePath"), key + chain, mode, files);
                AddCredential(pod, wanted.Text("keyPath"), key, mode, files);
                AddCredential(pod, wanted.Text("certificateChainPath"), chain, mode, files);
            }

            foreach (string field in (string[])["configMap", "secret", "downwardAPI", "serviceAccountToken", "clusterTrustBundle"])
            {
                if (source.Has(field))
                {
                    JsonElement inner = source.Get(field);
                    await AddAsync(pod, field, inner, inner.Text("name"), mode, files, podIps, cancellation);
                }
            }
        }

        return files.Files;
    }

    public void Forget(string uid)
    {
        tokens.Forget(uid);
        certificates.Forget(uid);
    }

    /// <param name="path">Empty if the projection does not ask for this file.</param>
    private static void AddCredential(Pod pod, string path, string content, long mode, PodPayload files)
    {
        if (path.Length > 0)
        {
            // With a known user or an fsGroup the file gets mode 0600; applying the fsGroup later adds group read access.
            int? user = CommonUser(pod);
            bool narrow = user is not null || pod.Spec.Get("securityContext").Has("fsGroup");
            files.Add(path, new PayloadFile(Encoding.UTF8.GetBytes(content), narrow ? Private : (UnixFileMode)mode, user));
        }
    }

    private async Task AddAsync(
        Pod pod, string field, JsonElement source, string name, long mode, PodPayload files,
        IReadOnlyList<string> podIps,
        CancellationToken cancellation)
    {
        switch (field)
        {
            case "configMap":
            case "secret":
                await AddObjectAsync(field == "secret", source, name, mode, files, cancellation);
                break;
            case "downwardAPI":
                foreach (JsonElement item in source.Items("items"))
                {
                    files.Add(item.Text("path"),
                        new PayloadFile(DownwardData(pod, item, podIps, files), (UnixFileMode)item.Long("mode", mode)));
                }

                break;
            case "serviceAccountToken":
                string token = await tokens.GetAsync(pod, source.Text("audience"), source.Long("expirationSeconds", 3600), cancellation);
                AddCredential(pod, source.Text("path"), token, mode, files);
                break;
            case "clusterTrustBundle":
                AddCredential(pod, source.Text("path"), await bundles.GetAsync(source, cancellation), mode, files);
                break;
            default:
                throw new VolumeException($"projected source \"{field}\" is not supported by this kubelet");
        }
    }

    private static async Task AddObjectAsync(
        bool secret, JsonElement source, string name, long mode, PodPayload files, CancellationToken cancellation)
    {
        IReadOnlyDictionary<string, byte[]>? data = await files.Sources.GetAsync(secret, name, cancellation);
        bool optional = source.Bool("optional");
        string kind = secret ? "secret" : "configmap";
        if (data is null)
        {
            if (!optional)
            {
                throw new VolumeException($"{kind} \"{name}\" not found");
            }

            return;
        }

        JsonElement[] items = [.. source.Items("items")];
        if (items.Length == 0)
        {
            foreach ((string key, byte[] value) in data)
            {
                files.Add(key, new PayloadFile(value, (UnixFileMode)mode));
            }

            return;
        }

        foreach (JsonElement item in items)
        {
            string key = item.Text("key");
            if (data.TryGetValue(key, out byte[]? value))
            {
                files.Add(item.Text("path"), new PayloadFile(value, (UnixFileMode)item.Long("mode", mode)));
            }
            else if (!optional)
            {
                throw new VolumeException(
                    secret ? "references non-existent secret key: " + key : "configmap references non-existent config key: " + key);
            }
        }
    }

    private byte[] DownwardData(Pod pod, JsonElement item, IReadOnlyList<string> podIps, PodPayload files)
    {
        if (!item.Has("fieldRef"))
        {
            return Encoding.UTF8.GetBytes(Downward.Resource(pod, item.Get("resourceFieldRef"), "", allocatable));
        }

        string path = item.Get("fieldRef").Text("fieldPath");
        if (!files.Fields.TryGetValue(path, out byte[]? data))
        {
            files.Fields[path] = data = Encoding.UTF8.GetBytes(Downward.Field(pod, path, podIps, options));
        }

        return data;
    }

    /// <summary>The user that all containers run as, or null if runAsUser differs or is unset. That user owns the token files.</summary>
    /// <remarks>Kubernetes: pkg/volume/util FsUserFrom</remarks>
    private static int? CommonUser(Pod pod)
    {
        JsonElement all = pod.Spec.Get("securityContext");
        long?[] users =
        [
            .. pod.InitContainers.Concat(pod.Containers)
                .Select(c => c.SecurityContext.Has("runAsUser") ? c.SecurityContext.Long("runAsUser") : all.Has("runAsUser")
                    ? all.Long("runAsUser") : (long?)null)
                .Distinct(),
        ];
        return users is [{ } only] ? (int)only : null;
    }
}
