using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Runtime;

/// <summary>What the container runtime says that it can do. Runtimes that say nothing cannot do it.</summary>
internal sealed class RuntimeAbilities
{
    private volatile StatusResponse _said = new();
    private volatile VersionResponse _version = new();

    /// <summary>Whether a pod may ask that its processes belong to no groups but those that it names.</summary>
    public bool SupplementalGroupsPolicy => _said.Features?.SupplementalGroupsPolicy == true;

    public IReadOnlyList<RuntimeHandler> Handlers => _said.RuntimeHandlers;

    /// <summary>Whether it gives containers the devices that they name. containerd has this switched on from version 2 on.</summary>
    public bool InjectsDevices => _version.RuntimeName switch
    {
        "containerd" => System.Version.TryParse(_version.RuntimeVersion.TrimStart('v').Split('-', '~', '+')[0], out System.Version? version)
            && version.Major >= 2,
        "cri-o" => true,
        _ => false,
    };

    public void Update(StatusResponse status, VersionResponse version) => (_said, _version) = (status, version);

    /// <summary>Whether a mount can be read-only with all that is mounted below it.</summary>
    /// <param name="handler">Empty for the runtime's default.</param>
    public bool RecursiveReadOnly(string handler) => Handlers.Any(h => h.Name == handler && h.Features?.RecursiveReadOnlyMounts == true);

    /// <summary>Where the runtime keeps images; empty when it does not say.</summary>
    public string ImageFolder { get; set; } = "";

    /// <summary>What images and writable layers take there, as the runtime last said.</summary>
    public StorageUse ImageUse { get; set; }
}
