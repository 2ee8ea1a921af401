namespace Kapell.Client.Election;

/// <summary>The Lease object, identity and timing of a <see cref="LeaderElector"/>. The default durations are client-go's.</summary>
public sealed record LeaderElectionOptions
{
    /// <summary>The namespace of the Lease object. The default is <c>kube-system</c>.</summary>
    public string Namespace { get; init; } = "kube-system";

    /// <summary>The name of the Lease object, the same for all candidates.</summary>
    public required string Name { get; init; }

    /// <summary>The holder identity that this candidate writes into the lease; unique among the candidates.</summary>
    public required string Identity { get; init; }

    /// <summary>How long other candidates wait after the last renewal before they take the lease. The default is 15 seconds.</summary>
    public TimeSpan LeaseDuration { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>How long the leader tries to renew before it gives up; less than the lease duration. The default is 10 seconds.</summary>
    public TimeSpan RenewDeadline { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The pause between two attempts to acquire or renew the lease. The default is 2 seconds.</summary>
    public TimeSpan RetryPeriod { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>True releases the lease on a clean stop, so that the next leader need not wait for it to expire.</summary>
    public bool ReleaseOnCancel { get; init; } = true;
}
