using Kapell.Kubelet.Cri.V1;

namespace Kapell.Kubelet.Simulation;

/// <summary>A pod's sandbox that exists only as data.</summary>
internal sealed class SimulatedSandbox(string id, RunPodSandboxRequest request, string ip, DateTimeOffset createdAt)
{
    private readonly PodSandboxMetadata _metadata = request.Config.Metadata;
    private readonly KeyValuePair<string, string>[] _labels = [.. request.Config.Labels];
    private readonly KeyValuePair<string, string>[] _annotations = [.. request.Config.Annotations];
    private readonly NamespaceMode _network = request.Config.Linux.SecurityContext.NamespaceOptions.Network;

    public string Id { get; } = id;

    public string Ip { get; } = ip;

    public string LogDirectory { get; } = request.Config.LogDirectory;

    public string RuntimeHandler { get; } = request.RuntimeHandler;

    public bool Ready { get; set; } = true;

    public IReadOnlyDictionary<string, string> Annotations => _annotations.ToDictionary(StringComparer.Ordinal);

    public bool Has(string label, string value) => Array.Exists(_labels, l => l.Key == label && l.Value == value);

    public PodSandbox Listed()
    {
        PodSandbox listed = new() { Id = Id, Metadata = _metadata, State = State, CreatedAt = SimulatedContainer.Nanos(createdAt),
            RuntimeHandler = RuntimeHandler };
        SimulatedContainer.Copy(_labels, listed.Labels);
        SimulatedContainer.Copy(_annotations, listed.Annotations);
        return listed;
    }

    public PodSandboxStatus Status()
    {
        PodSandboxStatus status = new()
        {
            Id = Id, Metadata = _metadata, State = State, CreatedAt = SimulatedContainer.Nanos(createdAt), RuntimeHandler = RuntimeHandler,
            Network = new PodSandboxNetworkStatus { Ip = Ready ? Ip : "" },
            Linux = new LinuxPodSandboxStatus { Namespaces = new Namespace { Options = new NamespaceOption { Network = _network } } },
        };
        SimulatedContainer.Copy(_labels, status.Labels);
        SimulatedContainer.Copy(_annotations, status.Annotations);
        return status;
    }

    private PodSandboxState State => Ready ? PodSandboxState.SandboxReady : PodSandboxState.SandboxNotready;
}
