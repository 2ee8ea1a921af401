using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Runtime;

/// <summary>The features that the container runtime reports. An unreported feature is treated as unsupported.</summary>
internal sealed class RuntimeAbilities
{
    private volatile StatusResponse _said = new();
    private volatile VersionResponse _version = new();

    /// <summary>Whether the runtime supports <c>supplementalGroupsPolicy: Strict</c>.</summary>
    public bool SupplementalGroupsPolicy => _said.Features?.SupplementalGroupsPolicy == true;

    public IReadOnlyList<RuntimeHandler> Handlers => _said.RuntimeHandlers;

    /// <summary>Whether the runtime injects CDI devices itself. containerd does by default since version 2.</summary>
    public bool InjectsDevices => _version.RuntimeName switch
    {
        "containerd" => System.Version.TryParse(_version.RuntimeVersion.TrimStart('v').Split('-', '~', '+')[0], out System.Version? version)
            && version.Major >= 2,
        "cri-o" => true,
        _ => false,
    };

    public void Update(StatusResponse status, VersionResponse version) => (_said, _version) = (status, version);

    /// <summary>Whether a runtime handler supports recursive read-only mounts.</summary>
    /// <param name="handler">The handler's name; empty for the runtime's default.</param>
    public bool RecursiveReadOnly(string handler) => Handlers.Any(h => h.Name == handler && h.Features?.RecursiveReadOnlyMounts == true);

    /// <summary>The mount point of the image file system; empty if the runtime does not report it.</summary>
    public string ImageFolder { get; set; } = "";

    /// <summary>The disk usage of images and writable layers, as last reported by the runtime.</summary>
    public StorageUse ImageUse { get; set; }
}
