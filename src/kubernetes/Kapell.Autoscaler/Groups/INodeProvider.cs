using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>A cloud provider that manages node groups. Every method may throw a <see cref="ProviderException"/>.</summary>
internal interface INodeProvider
{
    /// <summary>Lists the node groups. Called at the start of every round.</summary>
    Task<IReadOnlyList<INodeGroup>> GroupsAsync(CancellationToken cancellation);

    /// <returns>The ID of the node's group; empty if the autoscaler does not manage the node.</returns>
    Task<string> GroupOfAsync(KubeObject node, CancellationToken cancellation);
}

/// <summary>A node group: a set of identical machines that is scaled as a unit.</summary>
internal interface INodeGroup
{
    string Id { get; }

    int MinSize { get; }

    int MaxSize { get; }

    /// <summary>Returns the group's target size, including nodes that have not registered yet.</summary>
    Task<int> TargetSizeAsync(CancellationToken cancellation);

    Task IncreaseAsync(int by, CancellationToken cancellation);

    /// <summary>Decreases the target size by nodes that never registered.</summary>
    Task GiveUpAsync(int count, CancellationToken cancellation);

    Task DeleteAsync(KubeObject node, CancellationToken cancellation);

    /// <summary>Returns the template for a new node; null if the provider has none.</summary>
    Task<KubeObject?> TemplateAsync(CancellationToken cancellation);

    /// <summary>Returns the group's scale-down settings.</summary>
    /// <param name="usual">The defaults for settings that the group does not override.</param>
    Task<ScaleDownSettings> SettingsAsync(ScaleDownSettings usual, CancellationToken cancellation);
}

/// <summary>The thresholds and timeouts of a node group.</summary>
/// <param name="Utilization">A node can be removed if its CPU and memory requests are both below this fraction.</param>
/// <param name="UnneededTime">How long a ready node must be unneeded before it is removed.</param>
/// <param name="UnreadyTime">How long an unready node must be unneeded before it is removed.</param>
/// <param name="ProvisionTime">How long a new node may take to register.</param>
internal sealed record ScaleDownSettings(double Utilization, TimeSpan UnneededTime, TimeSpan UnreadyTime, TimeSpan ProvisionTime);

/// <summary>A call to the cloud provider failed or timed out.</summary>
internal sealed class ProviderException(string message) : Exception(message), IExpectedFailure;
