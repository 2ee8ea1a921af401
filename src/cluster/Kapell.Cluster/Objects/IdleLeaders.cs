using Kapell.Base;
using Kapell.Client;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds a controller manager or scheduler whose Lease is no longer renewed, as after the loss of its RBAC rights.</summary>
internal sealed class IdleLeaders(KubeClient client, TimeProvider time)
{
    /// <summary>Four times the duration of those Leases.</summary>
    private static readonly TimeSpan AgeMax = TimeSpan.FromMinutes(1);

    /// <summary>After a start, a restore or a jump of the clock, a Lease is old until its duration has passed.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(20);

    /// <returns>Null unless the Lease exists and is old.</returns>
    public async Task<KubeObject?> FindOldLeaseAsync(string holder, CancellationToken stopping) =>
        await client.FindAsync(Resources.Leases, new ObjectKey("kube-system", holder), stopping) is { } lease
        && !(KubeTime.TryParse(lease.Spec.Text("renewTime"), out DateTimeOffset at) && time.GetUtcNow() - at < AgeMax) ? lease : null;

    /// <param name="restart">The command that starts the server again.</param>
    public async Task<ProblemException?> FindAsync(string restart, CancellationToken stopping) =>
        await FindAsync("controller-manager", "no pod is replaced", restart, stopping)
        ?? await FindAsync("scheduler", "new pods stay Pending", restart, stopping);

    private async Task<ProblemException?> FindAsync(string part, string effect, string restart, CancellationToken stopping)
    {
        string holder = "kube-" + part;
        KubeObject? first = await FindOldLeaseAsync(holder, stopping);
        for (long began = time.GetTimestamp(); first is not null; await Task.Delay(TimeSpan.FromMilliseconds(250), time, stopping))
        {
            if ((await FindOldLeaseAsync(holder, stopping))?.ResourceVersion != first.ResourceVersion)
            {
                return null;
            }

            if (time.GetElapsedTime(began) >= Patience)
            {
                return new ProblemException($"no {part} renews its Lease, so {effect}; kapell logs {part} says why",
                    $"{restart}; that also restores its rights. If it runs without leader election, delete the Lease kube-system/{holder}");
            }
        }

        return null;
    }
}
