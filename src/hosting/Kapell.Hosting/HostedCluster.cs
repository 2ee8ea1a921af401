using System.Text.Json;
using Kapell.Core.Schedules;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>An entry of a Cluster's <c>nodeGroups</c>.</summary>
internal sealed record NodeGroupSpec(string Name, bool IsSimulated, int Min, int Max, string Cpu, string Memory);

/// <summary>A Cluster that cannot go on as it is. The message, with its next step, becomes that of its condition Ready.</summary>
internal sealed class HostingException(string message) : Exception(message)
{
    /// <summary>True if the obstacle goes away by itself, as the objects of a deleted Cluster do.</summary>
    public bool IsPassing { get; init; }
}

/// <summary>Reads an object of the kind Cluster; see <see cref="HostingManifest.Definitions"/>.</summary>
internal sealed class HostedCluster(KubeObject value)
{
    /// <summary>The label of a Cluster's claims, Secrets and pods, with its name.</summary>
    public const string Label = "kapell.io/cluster";

    /// <summary>Each new value of this annotation puts the cluster to sleep once.</summary>
    public const string SleepAnnotation = "kapell.io/sleep";

    public const string KubeconfigKey = "value"; // as in Cluster API
    private const string Domain = ".kapell.internal";

    public static GroupVersionResource Resource { get; } = new("kapell.io", "v1alpha1", "clusters");

    public KubeObject Object => value;

    public string Name => value.Name;

    public string ServerName => $"{value.Name}.{value.Namespace}{Domain}";

    /// <summary>The name of the claim, the keys, the network policy and the pod. It differs for a later Cluster of the same name.</summary>
    public string Volume => TakesOver ? value.Spec.Text("volume") : $"{value.Name}-{value.Uid[..8]}";

    /// <summary>The names of the replicas' pods and claims.</summary>
    public string[] Replicas => value.Spec.Long("replicas") == 3 ? [Volume, Volume + "-1", Volume + "-2"] : [Volume];

    public bool TakesOver => value.Spec.Has("volume");

    public JsonElement From => value.Spec.Get("from");

    /// <summary>The volume that the first start copies; empty for none.</summary>
    public string Source => From.Text("volume");

    public bool HasBucket => value.Spec.Get("backup").Has("bucket");

    /// <summary>Null if the cluster never sleeps by itself.</summary>
    public TimeSpan? SleepAfter => value.Spec.Long("sleepAfterSeconds") is > 0 and var seconds ? TimeSpan.FromSeconds(seconds) : null;

    public IReadOnlyList<NodeGroupSpec> NodeGroups => GroupsOf(value.Spec);

    public static string KubeconfigOf(string cluster) => cluster + "-kubeconfig";

    public static IReadOnlyList<NodeGroupSpec> GroupsOf(JsonElement spec) =>
        [.. spec.Items("nodeGroups").Select(static g => new NodeGroupSpec(
        g.Text("name"), g.Text("kind") == "Simulated", (int)g.Long("min"), (int)g.Long("max"), $"{g.Get("cpu")}", g.Text("memory")))];

    /// <returns>Null if no Cluster can have this TLS server name.</returns>
    public static ObjectKey? KeyOf(string serverName) => serverName.EndsWith(Domain, StringComparison.Ordinal)
        && serverName[..^Domain.Length].Split('.') is [var name, var space] ? new ObjectKey(space, name) : null;

    public ObjectKey Named(string name) => new(value.Namespace, name);

    public bool Owns(KubeObject other) => other.Metadata.Items("ownerReferences").Any(o => o.Text("uid") == value.Uid);

    /// <summary>The time until the version may change; zero within the maintenance window, and without one.</summary>
    /// <exception cref="HostingException">The window's schedule is invalid.</exception>
    public TimeSpan UntilWindow(DateTimeOffset now)
    {
        JsonElement window = value.Spec.Get("maintenanceWindow");
        string schedule = window.Text("schedule");
        if (!value.Spec.Has("maintenanceWindow"))
        {
            return TimeSpan.Zero;
        }

        string? fault = schedule.StartsWith("@every", StringComparison.Ordinal) ? "an interval has no start"
            : CronSchedule.FaultOf(schedule);
        DateTimeOffset start = (fault is null ? CronSchedule.Parse(schedule).Next(now.AddMinutes(-window.Long("minutes")), Zone.Utc) : null)
            ?? throw new HostingException($"spec.maintenanceWindow.schedule: {fault ?? "never comes"}; write it like \"0 3 * * sun\"");
        return start > now ? start - now : TimeSpan.Zero;
    }
}
