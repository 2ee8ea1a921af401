using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Kubelet.Certificates;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;

namespace Kapell.Kubelet.Server;

/// <summary>The part of <c>/metrics</c> that is computed at each scrape: volumes, evictions and certificates.</summary>
[SupportedOSPlatform("linux")]
internal static class KubeletMetrics
{
    public static void WriteVolumes(MetricsText text, IReadOnlyList<ClaimUsage> claims, IEnumerable<PodWorker> workers)
    {
        void Claims(string name, string help, Func<FileSystemUsage, long> value) => text.Gauges("kubelet_volume_stats_" + name, help,
            claims.Select(c => (Labels: MetricsText.Labels(("namespace", c.Pod.Namespace), ("persistentvolumeclaim", c.Claim)),
                value(c.Usage)))
                .DistinctBy(static s => s.Labels));
        Claims("available_bytes", "Bytes that are left in the volume.", static u => u.AvailableBytes);
        Claims("capacity_bytes", "The size of the volume.", static u => u.CapacityBytes);
        Claims("used_bytes", "Bytes that are used in the volume.", static u => u.UsedBytes);
        Claims("inodes", "Inodes of the volume.", static u => u.Inodes);
        Claims("inodes_free", "Inodes that are left in the volume.", static u => u.InodesFree);
        Claims("inodes_used", "Inodes that are used in the volume.", static u => u.Inodes - u.InodesFree);

        text.Gauges("volume_manager_total_volumes", "Volumes that pods ask for, and those that are set up.", workers
            .SelectMany(static w => w.Pod.Spec.Items("volumes")
                .Select(v => (Plugin: KubeletMeters.PluginOf(v), Ready: w.VolumePaths.ContainsKey(v.Text("name")))))
            .GroupBy(static v => v.Plugin).OrderBy(static g => g.Key, StringComparer.Ordinal).SelectMany(static g => ((string, int)[])
            [
                (MetricsText.Labels(("plugin_name", g.Key), ("state", "actual_state_of_world")), g.Count(static v => v.Ready)),
                (MetricsText.Labels(("plugin_name", g.Key), ("state", "desired_state_of_world")), g.Count()),
            ]));
    }

    public static void WriteEvictions(MetricsText text, KubeletMeters meters) => text.Counters(
        "kubelet_evictions", "Evicted pods by signal.",
        meters.Evictions.Select(static e => (MetricsText.Labels(("eviction_signal", e.Key)), e.Value)));

    /// <param name="role"><c>client</c> or <c>server</c>.</param>
    /// <param name="rotation">Null when that certificate is not rotated.</param>
    public static void WriteCertificate(MetricsText text, string role, CertificateRotation? rotation, DateTimeOffset now)
    {
        if (rotation is null)
        {
            return;
        }

        text.Add($"kubelet_certificate_manager_{role}_ttl_seconds", "gauge", "Time until the certificate expires; +Inf without one.",
            rotation.Current is { } current ? Math.Floor((current.NotAfter.ToUniversalTime() - now).TotalSeconds)
                : double.PositiveInfinity);
        text.Counter(role == "client" ? "kubelet_certificate_manager_client_expiration_renew_errors"
            : "kubelet_server_expiration_renew_errors",
            "Requests for a certificate that failed.", rotation.Failures);
    }
}
