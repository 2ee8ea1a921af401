using System.Collections.Concurrent;
using Kapell.Hosting.Decisions;

namespace Kapell.Hosting;

/// <summary>This process's memory of one Cluster. Losing it loses no data.</summary>
internal sealed class Tenant(string uid, Door door)
{
    public string Uid => uid;

    public Door Door => door;

    /// <summary>The last known <see cref="TenantKeys.Token"/>; empty before the Secret was seen.</summary>
    public string Token { get; set; } = "";

    /// <summary>The credential for the pod that the door leads to.</summary>
    public RouterPass Pass { get; set; } = new("", NamesVisitor: false);

    /// <summary>The UIDs of the pods whose answer the router waits for.</summary>
    public ConcurrentDictionary<string, bool> Probes { get; } = new();

    /// <summary>The timestamp of the router's last report of use.</summary>
    public long? UseReportedAt { get; set; }

    /// <summary>Limits the workers that wait for this cluster's backup on behalf of its forks.</summary>
    public SemaphoreSlim Forks { get; } = new(4);
}

/// <summary>The manager's memory of one Cluster within one term as leader. Only that Cluster's rounds use it.</summary>
internal sealed class RoundMemory
{
    public TenantKeys? Keys { get; set; }

    /// <summary>The last seen <c>status.lastUsed</c>. Only its changes count, so the routers' clocks need not agree.</summary>
    public string LastUsed { get; set; } = "";

    public bool HasUpgradeTurn { get; set; }

    public int Setbacks { get; set; }

    public bool LackedRoom { get; set; }

    /// <summary>The timestamp of the last refused resize.</summary>
    public long? ResizeRefusedAt { get; set; }
}
