using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>
/// The manager's memory of one Cluster. The status is read from the object once, because the informer's copy may lag behind the manager's
/// own writes. Only the cluster's reconciliation changes it.
/// </summary>
internal sealed class Tenant(KubeObject cluster, Action changed, TimeProvider time)
{
    public const string Starting = "Starting", Ready = "Ready", Sleeping = "Sleeping", Failed = "Failed";
    private const int MessageMax = 1000;

    public string Uid { get; } = cluster.Uid;

    public Door Door { get; } = new(cluster.Status.Text("phase") != Sleeping, changed, time);

    public JsonObject Status { get; } = cluster.ToNode().Object("status")?.DeepClone().AsObject() ?? [];

    /// <summary>The keys as of the last provisioning, with its timestamp.</summary>
    public (TenantKeys Keys, long At)? Provisioned { get; set; }

    /// <summary>The timestamp of the last pod's creation.</summary>
    public long StartedAt { get; set; }

    /// <summary>True from the start of an upgrade until all replicas run one version again.</summary>
    public bool IsUpgrading { get; set; }

    /// <summary>The number of consecutive steps that an obstacle has ended.</summary>
    public int Setbacks { get; set; }

    /// <summary>Limits the workers that wait for this cluster's backup on behalf of its forks.</summary>
    public SemaphoreSlim Forks { get; } = new(4);

    /// <summary>The UID of the pod that was last deleted for an update, which the informer may still show as running.</summary>
    public string Replaced { get; set; } = "";

    /// <summary>The version that last became ready; empty before the first start has succeeded.</summary>
    public string Version => Status.Text("version");

    public DateTimeOffset? WakeAt => KubeTime.TryParse(Status.Text("wakeAt"), out DateTimeOffset at) ? at : null;

    /// <param name="text">Empty removes the field.</param>
    public void Set(string field, string text)
    {
        Status[field] = text;
        _ = text.Length == 0 && Status.Remove(field);
    }

    public void Report(HostedCluster of, string phase, string message)
    {
        Set("phase", phase);
        SetCondition(of, "Ready", phase == Ready, phase, message);
    }

    public void SetCondition(HostedCluster of, string type, bool isTrue, string reason, string message)
    {
        JsonArray all = (Status["conditions"] ??= new JsonArray()).AsArray();
        if (all.FirstOrDefault(c => c.Text("type") == type) is not { } condition)
        {
            all.Add(condition = new JsonObject { ["type"] = type });
        }

        string status = isTrue ? "True" : "False";
        if (condition.Text("status") != status)
        {
            (condition["status"], condition["lastTransitionTime"]) = (status, KubeTime.Format(time.GetUtcNow()));
        }

        (condition["reason"], condition["observedGeneration"]) = (reason, of.Object.Generation);
        condition["message"] = string.Concat(message.Trim().EnumerateRunes().Take(MessageMax));
    }
}
