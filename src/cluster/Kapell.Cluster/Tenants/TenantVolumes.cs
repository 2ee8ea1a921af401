using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>A replica's duties for the applications' volumes: <see cref="TenantCopies"/> and <see cref="RestoredVolumes"/>.</summary>
/// <param name="replica">Null for a cluster's only replica.</param>
internal sealed class TenantVolumes(TenantSettings settings, ServerRole role, TenantReplica? replica, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan RoundEvery = TimeSpan.FromSeconds(20), SendEvery = TimeSpan.FromSeconds(5);

    /// <summary>The manager waits 30 s for the last copies and the last upload.</summary>
    private static readonly TimeSpan LastCopyMax = TimeSpan.FromSeconds(20);
    private readonly SemaphoreSlim _copying = new(1);
    private TenantCopies? _copies;

    /// <summary>Null without a bucket.</summary>
    public Func<IBucket>? OpenBucket { get; init; }

    /// <summary>True once this replica runs the API server.</summary>
    public required Func<bool> IsActive { get; init; }

    public IEnumerable<Duty> Duties
    {
        get
        {
            if (OpenBucket is not null)
            {
                yield return new("volumes", "VolumeNotCopied", RoundEvery, stopping => CopyAsync([], stopping))
                {
                    StallsAfter = Duty.TransferMax,
                    RetryAfter = RoundEvery,
                };
            }

            RestoredVolumes restored = new(settings.Layout, RecoveryPhrase.Show(settings.Keys.Phrase), time);
            if (restored.HasFiles)
            {
                yield return new("restore", "VolumeNotRestored", SendEvery, stopping => SendAsync(restored, stopping))
                {
                    StallsAfter = Duty.TransferMax,
                    RetryAfter = SendEvery,
                };
            }
        }
    }

    /// <summary>Copies the claims of the node pods, which a sleep is about to stop.</summary>
    public async Task CopyLastAsync(IReadOnlyList<string> nodes, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(LastCopyMax, time);
        using CancellationTokenRegistration stop = cancellation.Register(late.Cancel);
        try
        {
            await (OpenBucket is null || nodes.Count == 0 ? Task.CompletedTask : CopyAsync(nodes, late.Token));
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new UpException($"the volumes were not copied within {LastCopyMax.TotalSeconds} s",
                $"wake the cluster, and give its claims a short period with {CopyPeriod.Annotation}");
        }
    }

    public void Dispose() => _copying.Dispose();

    private async Task CopyAsync(IReadOnlyList<string> stoppingNodes, CancellationToken stopping)
    {
        if (!IsActive() || !Platform.IsLinux)
        {
            return;
        }

        await _copying.WaitAsync(stopping);
        try
        {
            // The store, its backups and their logs may fill the other half.
            long room = Quantity.Parse(settings.Spec.Text(settings.Spec.Has("storageMax") ? "storageMax" : "storage")).Value / 2;
            TimeSpan every = TimeSpan.FromHours(settings.Spec.Get("backup").Long("everyHours"));
            _copies ??= new TenantCopies(settings.Layout, settings.NameInBucket, every, room, OpenBucket!, time);
            using KubeClient client = role.Connect();
            await _copies.RunRoundAsync(client, stoppingNodes, stopping);
        }
        finally
        {
            _copying.Release();
        }
    }

    /// <summary>Only the first replica has the download, and another may win the election. A standby tries the others.</summary>
    private async Task SendAsync(RestoredVolumes restored, CancellationToken stopping)
    {
        if (!restored.HasFiles || !Platform.IsLinux)
        {
            return;
        }

        IEnumerable<Uri> others = (replica?.Order.Peers ?? []).Index().Where(p => p.Item is not null && p.Index != settings.Replica)
            .Select(p => new Uri(TenantSettings.UrlOf($"{p.Item!.Address}", settings.PortsOf(p.Index).Api)));
        string why = "no other replica runs";
        foreach (Uri server in IsActive() ? [new Uri(TenantSettings.UrlOf("127.0.0.1", settings.Ports.Api))] : others)
        {
            try
            {
                RestConfig config = ClusterRequests.AdministratorOf(settings.Layout, server);
                using KubeClient client = new(config with { TlsServerName = settings.Spec.Text("serverName") }, time);
                await restored.SendAsync(client, stopping);
                return;
            }
            catch (Exception e) when (e is not UpException && Polling.IsTransient(e, stopping))
            {
                why = Polling.Reason(e);
            }
        }

        throw new IOException($"the volumes wait for their files from the bucket, because no API server answers: {why}");
    }
}
