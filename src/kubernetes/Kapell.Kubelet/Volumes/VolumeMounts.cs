using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Volumes;

/// <summary>Builds a container's CRI mounts from its volumeMounts.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kubelet_pods.go makeMounts</remarks>
[SupportedOSPlatform("linux")]
internal sealed class VolumeMounts(SubPaths subPaths, RuntimeAbilities features, RuntimeHandlers handlers, ILogger log)
{
    private const string ConfigError = "CreateContainerConfigError";

    /// <summary>Null on a machine without SELinux.</summary>
    public SeLinuxLabels? Labels { get; init; }

    public IReadOnlyList<HostPathMapping> HostPathMap { get; init; } = [];

    /// <param name="volumes">The host path of each volume, or the image ID of an image volume, by name.</param>
    /// <exception cref="StartException">A mount cannot be prepared. The message contains no host path.</exception>
    public async Task<IReadOnlyList<Mount>> ForAsync(
        Pod pod, ContainerSpec spec, IReadOnlyDictionary<string, string> volumes, IReadOnlyDictionary<string, string> environment,
        CancellationToken cancellation)
    {
        List<Mount> mounts = [];
        bool recursive = await SupportsRecursiveAsync(pod, cancellation);
        foreach (JsonElement mount in spec.Json.Items("volumeMounts"))
        {
            string name = mount.Text("name");
            if (!volumes.TryGetValue(name, out string? source))
            {
                throw new StartException(ConfigError, $"cannot find volume \"{name}\" to mount into container \"{spec.Name}\"");
            }

            string path = mount.Text("mountPath") is ['/', ..] absolute ? absolute : "/" + mount.Text("mountPath");
            if (pod.Volume(name).Get("image") is { ValueKind: JsonValueKind.Object } image)
            {
                mounts.Add(new Mount
                {
                    ContainerPath = path, Readonly = true, ImageSubPath = SubPathOf(mount, environment),
                    Image = new ImageSpec { Image = source, UserSpecifiedImage = image.Text("reference") },
                });
                continue;
            }

            // Volumes that the kubelet writes are always mounted read-only, or a container could plant symlinks for the next write.
            bool fromApi = IsObjectVolume(pod, name);
            mounts.Add(new Mount
            {
                ContainerPath = path,
                Readonly = fromApi || mount.Bool("readOnly") || IsClaimedToRead(pod, name) || HostPathMapping.Protects(HostPathMap, source),
                RecursiveReadOnly = IsRecursive(mount, name, recursive),
                SelinuxRelabel = Labels is not null && await Labels.AppliesAsync(pod, pod.Volume(name), cancellation),
                HostPath = Part(pod, spec, mount, mounts.Count, source, environment),
                Propagation = mount.Text("mountPropagation") switch
                {
                    "HostToContainer" => MountPropagation.PropagationHostToContainer,
                    "Bidirectional" => MountPropagation.PropagationBidirectional,
                    _ => MountPropagation.PropagationPrivate,
                },
            });
        }

        return mounts;
    }

    /// <summary>Whether the pod's runtime handler can make read-only mounts recursive.</summary>
    public async Task<bool> SupportsRecursiveAsync(Pod pod, CancellationToken cancellation) =>
        features.RecursiveReadOnly(await handlers.OfAsync(pod, cancellation));

    /// <summary>Builds a container's devices from its volumeDevices.</summary>
    public static IEnumerable<Device> DevicesOf(Pod pod, ContainerSpec spec, IReadOnlyDictionary<string, string> volumes) =>
        spec.Json.Items("volumeDevices").Select(device => new Device
        {
            ContainerPath = device.Text("devicePath") is ['/', ..] path ? path
                : throw new StartException(ConfigError, $"devicePath \"{device.Text("devicePath")}\" must be an absolute path"),
            HostPath = volumes.GetValueOrDefault(device.Text("name")) ?? throw new StartException(ConfigError,
                $"cannot find volume \"{device.Text("name")}\" to pass into container \"{spec.Name}\""),
            Permissions = IsClaimedToRead(pod, device.Text("name")) ? "r" : "mrw",
        });

    // Kubernetes: pkg/kubelet/kubelet_pods.go resolveRecursiveReadOnly
    private static bool IsRecursive(JsonElement mount, string name, bool supported) => mount.Text("recursiveReadOnly") switch
    {
        "Enabled" when !supported =>
            throw new StartException(ConfigError,
                $"volume \"{name}\" requested recursive read-only mode, but it is not supported by the runtime"),
        "Enabled" => true,
        "IfPossible" => supported,
        _ => false,
    };

    private static string SubPathOf(JsonElement mount, IReadOnlyDictionary<string, string> environment)
    {
        string path = mount.Text("subPathExpr") is { Length: > 0 } expression ? Expand(expression, environment) : mount.Text("subPath");
        if (Path.IsPathRooted(path))
        {
            throw new StartException(ConfigError, $"error SubPath `{path}` must not be an absolute path");
        }

        if (path.Split('/').Contains(".."))
        {
            throw new StartException(ConfigError, $"unable to provision SubPath `{path}`: must not contain '..'");
        }

        return path;
    }

    // An empty value would mount the parent directory, with the files of every other pod that shares the volume.
    private static string Expand(string expression, IReadOnlyDictionary<string, string> environment)
    {
        SortedSet<string> missing = new(StringComparer.Ordinal);
        string path = Expansion.Expand("the subPathExpr " + expression, expression, name =>
        {
            string value = environment.GetValueOrDefault(name, "");
            if (value.Length == 0)
            {
                missing.Add(name);
            }

            return value;
        });
        if (missing.Count > 0)
        {
            throw new StartException(ConfigError, "missing value for " + string.Join(", ", missing));
        }

        return path;
    }

    private string Part(
        Pod pod, ContainerSpec spec, JsonElement mount, int index, string source, IReadOnlyDictionary<string, string> environment)
    {
        string part = SubPathOf(mount, environment);
        if (part.Length == 0)
        {
            return source;
        }

        try
        {
            return subPaths.Mount(pod.Uid, spec.Name, index, mount.Text("name"), source, part);
        }
        catch (Exception e) when (e is VolumeException or IOException or UnauthorizedAccessException)
        {
            Log.TaskFailed(log, $"subPath of {pod.FullName}", e.Message);
            string why = e is VolumeException ? ": " + e.Message : "";
            throw new StartException(ConfigError,
                $"failed to prepare subPath for volumeMount \"{mount.Text("name")}\" of container \"{spec.Name}\"{why}");
        }
    }

    private static bool IsClaimedToRead(Pod pod, string name) => pod.Volume(name).Get("persistentVolumeClaim").Bool("readOnly");

    private static bool IsObjectVolume(Pod pod, string name) => pod.Volume(name) is var v
        && (v.Has("configMap") || v.Has("secret") || v.Has("projected") || v.Has("downwardAPI"));
}
