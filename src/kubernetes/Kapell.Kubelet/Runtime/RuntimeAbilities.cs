using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Runtime;

/// <summary>The features that the container runtime reports. An unreported feature is treated as unsupported.</summary>
internal sealed class RuntimeAbilities
{
    /// <summary>The name that the simulated runtime reports.</summary>
    public const string Simulated = "simulated";

    private volatile StatusResponse _said = new();
    private volatile VersionResponse _version = new();

    /// <summary>Whether the runtime supports <c>supplementalGroupsPolicy: Strict</c>.</summary>
    public bool SupplementalGroupsPolicy => _said.Features?.SupplementalGroupsPolicy == true;

    public IReadOnlyList<RuntimeHandler> Handlers => _said.RuntimeHandlers;

    /// <summary>Whether the runtime injects CDI devices itself. containerd shows this setting in its verbose status.</summary>
    public bool InjectsDevices => _said.Info.GetValueOrDefault("config", "") is var config
        && config.Contains("\"enableCDI\":", StringComparison.Ordinal) ? config.Contains("\"enableCDI\":true", StringComparison.Ordinal)
        : IsAtLeast("containerd", 2, 0) || IsCriO;

    public bool IsCriO => _version.RuntimeName == "cri-o";

    /// <summary>
    /// Whether the runtime mounts image volumes. The CRI does not report this feature, and older runtimes ignore the mount's image, so the
    /// version decides.
    /// </summary>
    public bool MountsImages => IsAtLeast("containerd", 2, 1) || IsAtLeast("cri-o", 1, 31) || _version.RuntimeName == Simulated;

    /// <summary>Whether the runtime honors the subPath of an image volume; otherwise it would mount the whole image.</summary>
    public bool MountsImageParts => IsAtLeast("containerd", 2, 2) || IsAtLeast("cri-o", 1, 33) || _version.RuntimeName == Simulated;

    /// <summary>The runtime's name and version, for messages.</summary>
    public string Description => $"{_version.RuntimeName} {_version.RuntimeVersion}";

    /// <summary>The runtime's name, which is the scheme of a container's id in a pod's status.</summary>
    public string Name => _version.RuntimeName is [_, ..] name ? name : "containerd";

    public void Update(StatusResponse status, VersionResponse version) => (_said, _version) = (status, version);

    /// <summary>Whether a runtime handler supports recursive read-only mounts.</summary>
    /// <param name="handler">The handler's name; empty for the runtime's default.</param>
    public bool RecursiveReadOnly(string handler) => Handlers.Any(h => h.Name == handler && h.Features?.RecursiveReadOnlyMounts == true);

    /// <summary>Whether a runtime handler supports user namespaces.</summary>
    /// <param name="handler">The handler's name; empty for the runtime's default, null for any handler.</param>
    public bool UserNamespaces(string? handler) => Handlers.Any(h => (handler ?? h.Name) == h.Name && h.Features?.UserNamespaces == true);

    /// <summary>The mount point of the image file system; empty if the runtime does not report it.</summary>
    public string ImageFolder { get; set; } = "";

    /// <summary>The disk usage of images and writable layers, as last reported by the runtime.</summary>
    public StorageUse ImageUse { get; set; }

    private bool IsAtLeast(string runtime, int major, int minor) => _version.RuntimeName == runtime
        && System.Version.TryParse(_version.RuntimeVersion.TrimStart('v').Split('-', '~', '+')[0], out System.Version? version)
        && version >= new System.Version(major, minor);
}
