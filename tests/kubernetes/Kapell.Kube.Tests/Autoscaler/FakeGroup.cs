using Kapell.Autoscaler.Groups;
using Kapell.Machinery;

namespace Kapell.Kube.Tests.Autoscaler;

/// <summary>A node group that only records the requests that it gets.</summary>
internal sealed class FakeGroup(string id, int min, int max) : INodeGroup
{
    public static readonly ScaleDownSettings Usual = new(0.5, TimeSpan.FromMinutes(10), TimeSpan.FromMinutes(20), TimeSpan.FromMinutes(15));

    public string Id => id;

    public int MinSize => min;

    public int MaxSize => max;

    /// <summary>Returns the group's state with these nodes and a template node with these allocatable resources.</summary>
    public GroupState With(string allocatable, int target, params KubeObject[] nodes) =>
        new(this, target, nodes, YamlObject.Of($"{{metadata: {{name: template}}, status: {{allocatable: {{{allocatable}}}}}}}"), Usual,
            IsBackedOff: false);

    public Task<int> TargetSizeAsync(CancellationToken cancellation) => throw new NotSupportedException();

    public Task IncreaseAsync(int by, CancellationToken cancellation) => throw new NotSupportedException();

    public Task GiveUpAsync(int count, CancellationToken cancellation) => throw new NotSupportedException();

    public Task DeleteAsync(KubeObject node, CancellationToken cancellation) => throw new NotSupportedException();

    public Task<KubeObject?> TemplateAsync(CancellationToken cancellation) => throw new NotSupportedException();

    public Task<ScaleDownSettings> SettingsAsync(ScaleDownSettings usual, CancellationToken cancellation) =>
        throw new NotSupportedException();
}
