using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>A server's duty that copies the claims with a <see cref="CopyPeriod"/> between backups, and reports its copies.</summary>
[SupportedOSPlatform("linux")]
internal sealed class ClaimCopier(
    ClusterLayout layout, string server, KeptClient<KubeClient> api, BackupKeeper backups, Action<string> say, TimeProvider time)
{
    public static readonly TimeSpan RoundEvery = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMinutes(2);

    /// <summary>The claims that each server of this process finds exposed for too long.</summary>
    private static readonly ConcurrentDictionary<string, string[]> Exposed = Observed();

    /// <summary>When the last copy of each volume began and ended, as timestamps, and its fault.</summary>
    private readonly Dictionary<string, (long Began, long Ended, string? Fault)> _attempts = [];
    private readonly CopyExpiry _expiry = new(layout, () => DiskSpace.In(layout.Backups), say, time);

    /// <summary>The volumes that have a period, or have had one until after their last copy; null before the first round.</summary>
    private HashSet<string>? _copied;

    /// <exception cref="UpException">A claim's last copy has failed, or its annotation is invalid.</exception>
    public async Task RunRoundAsync(CancellationToken stopping)
    {
        ClaimReport[] claims = await api.UseAsync(client => CopyDueAsync(client, stopping));
        if (_attempts.Values.Select(static attempt => attempt.Fault).OfType<string>().Distinct().ToArray() is { Length: > 0 } faults)
        {
            throw new UpException(string.Join('\n', faults), "mend that; kapell volumes shows the newest copies");
        }

        if (Array.Find(claims, static c => c.Period?.IsValid == false) is { } invalid)
        {
            throw new UpException(VisibleText.Line($"the annotation {CopyPeriod.Annotation} of the claim {invalid.Claim.Name} is invalid"),
                $"set it to a period from 1m on, such as 10m or 2h, or to {CopyPeriod.Never}");
        }
    }

    private async Task<ClaimReport[]> CopyDueAsync(KubeClient client, CancellationToken stopping)
    {
        ClaimReport[] claims = await CopyReports.ListAsync(client, layout, server, own: null, stopping);
        _copied ??= [.. FindLastCopiedTogether()];
        ClaimReport[] periodic = Array.FindAll(claims, HasPeriod), parting = Array.FindAll(claims, claim => IsParting(claim, periodic));
        _copied = [.. periodic.Concat(parting).Select(static c => c.Claim.Volume)];
        foreach (string gone in _attempts.Keys.Except(_copied).ToArray())
        {
            _attempts.Remove(gone);
        }

        LocalClaim[] wanted = [.. claims.Where(static c => c.Claim.IsProvisioned && c.Period?.IsNever != true).Select(static c => c.Claim)];
        ClaimReport[] last = Array.FindAll(parting, MayTryLast);
        bool IsBesideLast(ClaimReport claim) => VolumeHold.Of(claim.Volume) is null && Array.Exists(last, other => AreNear(claim, other));
        if (periodic.Where(c => IsDue(c) || IsBesideLast(c)).Concat(last).Select(static c => c.Claim).ToArray() is { Length: > 0 } due)
        {
            await Task.Run(() => CopyAsync(due, wanted, client, stopping), stopping);

            // A last copy is tried again only while its neighbours fail too, as when their node is away.
            bool HasFailed(ClaimReport claim) => _attempts.GetValueOrDefault(claim.Claim.Volume).Fault is not null;
            _copied.ExceptWith(last.Where(c => !HasFailed(c) || !Array.Exists(periodic, other => AreNear(c, other) && HasFailed(other)))
                .Select(static c => c.Claim.Volume));
        }

        await ReportAsync(claims, client, stopping);
        return claims;
    }

    private static bool HasPeriod(ClaimReport claim) => claim is { Claim.IsProvisioned: true, Period.Every: not null };

    private static bool AreNear(ClaimReport one, ClaimReport other) =>
        one.Claim.Node == other.Claim.Node && ClaimGroup.KeyOf(one.Claim.Name).Namespace == ClaimGroup.KeyOf(other.Claim.Name).Namespace;

    private static ConcurrentDictionary<string, string[]> Observed()
    {
        ConcurrentDictionary<string, string[]> all = new();
        new Meter("Kapell.Cluster").CreateObservableGauge("kapell.claim.exposed", () => all.Values.SelectMany(static c => c).Distinct()
            .Select(static claim => new Measurement<long>(1, new KeyValuePair<string, object?>("claim", claim))), null,
            "1 for a claim that has no recent copy on another machine or in a bucket");
        return all;
    }

    /// <summary>
    /// A claim loses its companion's period when their workload is deleted. It gets a last copy, or the newest copies of the two would be
    /// of different moments for good.
    /// </summary>
    private bool IsParting(ClaimReport claim, ClaimReport[] periodic) => claim is { Period: null, Claim.IsProvisioned: true }
        && _copied?.Contains(claim.Claim.Volume) == true && Array.Exists(periodic, other => AreNear(claim, other));

    /// <summary>Finds the volumes whose newest copy between backups has the same time as another one's.</summary>
    private IEnumerable<string> FindLastCopiedTogether() =>
        from copy in CopyReports.Newest(backups.Copies.List().Where(static copy => copy.Backup is null), server)
        group copy.Volume by copy.Time into volumes
        where volumes.Count() > 1
        from volume in volumes
        select volume;

    private bool MayTryLast(ClaimReport claim) => VolumeHold.Of(claim.Volume) is null
        && (_attempts.GetValueOrDefault(claim.Claim.Volume) is not { Fault: not null } last
            || time.GetElapsedTime(last.Began) >= RetryAfter);

    private bool IsDue(ClaimReport claim)
    {
        if (!HasPeriod(claim) || VolumeHold.Of(claim.Volume) is not null)
        {
            return false;
        }

        // Half a round early, or every copy would come a round late. After a restart, the last copy's date counts.
        TimeSpan every = claim.Period!.Every!.Value - (RoundEvery / 2);
        if (!_attempts.TryGetValue(claim.Claim.Volume, out (long Began, long Ended, string? Fault) last))
        {
            return !Array.Exists(claim.Copies, copy => copy.Place == server && (time.GetUtcNow() - copy.Time).Duration() < every);
        }

        // The pause after a long copy lets a backup take the repository's lock.
        TimeSpan pause = last.Fault is null || every < RetryAfter ? every : RetryAfter;
        return time.GetElapsedTime(last.Began) >= pause && time.GetElapsedTime(last.Ended) >= RoundEvery / 2;
    }

    private async Task CopyAsync(LocalClaim[] due, LocalClaim[] wanted, KubeClient client, CancellationToken stopping)
    {
        // A whole restore finds a volume's snapshots only if its backup lists the volume.
        string newest = ClusterBackup.List(layout.Backups) is [var last, ..] ? last.FullName : "";
        HashSet<string> inBackup = [.. backups.Copies.List().Where(copy => copy.Backup == newest).Select(static c => c.Volume)];
        bool hasNewVolume = Array.Exists(due, claim => !_attempts.ContainsKey(claim.Volume) && !inBackup.Contains(claim.Volume));
        long began = time.GetTimestamp();
        BackupSettings.EnsureFolder(layout);
        using (RoomLoan.Take(layout.Volumes))
        using (VolumeRepository repository = new(layout, BackupPhrase.Ensure(layout), time, stopping) { Scrubs = false })
        {
            VolumeBackup copy = new(sections: null, layout, new VolumeProgress(time, say: null), time) { Repository = repository };
            await copy.CopyBetweenBackupsAsync(due, wanted, (client, server), stopping);
            foreach (LocalClaim claim in due)
            {
                string? fault = copy.LeftOut.Find(line => line.Contains($"{claim}", StringComparison.Ordinal));
                _attempts[claim.Volume] = (began, time.GetTimestamp(), fault);
            }
        }

        backups.NoteNewCopies();
        if (hasNewVolume)
        {
            backups.HastenBackup();
        }

        _expiry.RunIfDue(stopping);
    }

    private async Task ReportAsync(ClaimReport[] claims, KubeClient client, CancellationToken stopping)
    {
        DateTimeOffset now = time.GetUtcNow();
        bool IsOverdue(ClaimReport claim) => claim.IsExposed(now)
            && KubeTime.TryParse(claim.Volume.Metadata.Text("creationTimestamp"), out DateTimeOffset made) && now - made > claim.RecentFor;
        Exposed[layout.DataDir] = [.. claims.Where(IsOverdue).Select(static claim => claim.Claim.Name)];
        if (claims.Length > 0)
        {
            HashSet<string> volumes = [.. claims.Select(static claim => claim.Claim.Volume)];
            IEnumerable<PlacedCopy> copies = CopyReports.Newest(backups.Copies.List(), server)
                .Concat(CopyReports.Newest(backups.Uploaded, CopyReports.Bucket)).Where(copy => volumes.Contains(copy.Volume));
            await CopyReports.PublishAsync(client, server, CopyReports.Format(copies), stopping);
        }
    }
}
