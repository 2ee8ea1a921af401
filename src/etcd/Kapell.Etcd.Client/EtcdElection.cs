using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Etcd.Client;

/// <summary>
/// A leader election among all processes that use the same name, including <c>etcdctl elect</c> and etcd's Go client. The candidate that
/// has waited longest leads.
/// </summary>
/// <param name="client">The client of the store that holds the election.</param>
/// <param name="name">The election's name. Candidates write their keys below <c>NAME/</c>, where no other keys may be.</param>
/// <param name="log">The logger for won and lost leadership and for failed campaigns.</param>
public sealed partial class EtcdElection(EtcdClient client, string name, ILogger? log = null) : IEtcdElection
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);
    private readonly EtcdClient _client = client ?? throw new ArgumentNullException(nameof(client));
    private readonly string _name = name ?? throw new ArgumentNullException(nameof(name));
    private readonly ILogger _log = log ?? NullLogger.Instance;

    /// <summary>How long a dead leader blocks the next one, in whole seconds. The default is 15 seconds.</summary>
    public TimeSpan TimeToLive { get; init; } = EtcdSession.DefaultTimeToLive;

    /// <summary>Waits until this candidate leads. Disposing the result resigns.</summary>
    /// <param name="candidate">What observers see as the leader, such as a host name or an address.</param>
    /// <exception cref="EtcdException">The store refused, or was unreachable for so long that the candidacy is lost.</exception>
    public async Task<EtcdLock> CampaignAsync(string candidate, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(candidate);
        return (await EtcdLock.QueueAsync(_client, _name, candidate, TimeToLive, Timeout.InfiniteTimeSpan, cancellation)
            .ConfigureAwait(false))!;
    }

    /// <summary>
    /// Campaigns, runs <paramref name="lead"/> while this candidate leads, and campaigns again after a lost leadership or an outage.
    /// Resigns and returns when <paramref name="stopping"/> is cancelled or <paramref name="lead"/> ends by itself.
    /// </summary>
    /// <param name="candidate">What observers see as the leader, such as a host name or an address.</param>
    /// <param name="lead">
    /// The leader's work, which must end when its token is cancelled. Its exceptions end this method, except those of an unreachable store.
    /// </param>
    /// <param name="stopping">Ends the candidacy.</param>
    /// <exception cref="EtcdException">The store refuses the candidate, for example for a missing permission.</exception>
    public async Task RunAsync(string candidate, Func<EtcdLock, CancellationToken, Task> lead, CancellationToken stopping)
    {
        ArgumentNullException.ThrowIfNull(candidate);
        ArgumentNullException.ThrowIfNull(lead);
        try
        {
            while (!await LeadOnceAsync(candidate, lead, stopping).ConfigureAwait(false))
            {
                await Task.Delay(RetryPause, _client.Time, stopping).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Cancellation is the normal way to end; the candidate has already resigned.
        }
    }

    /// <summary>Reads the leader's candidate text. Returns null if the election has no candidates.</summary>
    public async Task<string?> GetLeaderAsync(CancellationToken cancellation = default) =>
        Oldest(await _client.GetPrefixAsync(_name + "/", cancellation).ConfigureAwait(false))?.ValueText();

    /// <summary>
    /// Yields the leader's candidate text now and after each change of leader; null while the election has no candidates.
    /// </summary>
    public async IAsyncEnumerable<string?> ObserveAsync([EnumeratorCancellation] CancellationToken cancellation = default)
    {
        (long Revision, string? Candidate) seen = (-1, null);
        await foreach (EtcdSnapshot snapshot in PrefixFollower.FollowAsync(_client, _name + "/", cancellation).ConfigureAwait(false))
        {
            EtcdEntry? leader = Oldest(snapshot.Entries.Values);
            (long Revision, string? Candidate) now = (leader?.ModRevision ?? 0, leader?.ValueText());
            if (now != seen)
            {
                seen = now;
                yield return now.Candidate;
            }
        }
    }

    async Task<IEtcdLock> IEtcdElection.CampaignAsync(string candidate, CancellationToken cancellation) =>
        await CampaignAsync(candidate, cancellation).ConfigureAwait(false);

    Task IEtcdElection.RunAsync(string candidate, Func<IEtcdLock, CancellationToken, Task> lead, CancellationToken stopping) =>
        RunAsync(candidate, lead, stopping);

    private static EtcdEntry? Oldest(IEnumerable<EtcdEntry> candidates) =>
        candidates.Cast<EtcdEntry?>().MinBy(static e => e!.Value.CreateRevision);

    /// <summary>Campaigns and leads once. Returns true if the work ended while this candidate was still the leader.</summary>
    private async Task<bool> LeadOnceAsync(string candidate, Func<EtcdLock, CancellationToken, Task> lead, CancellationToken stopping)
    {
        EtcdLock leadership;
        try
        {
            leadership = await CampaignAsync(candidate, stopping).ConfigureAwait(false);
        }
        catch (EtcdException e) when (e.IsOfMember || e.Kind is EtcdErrorKind.LeaseNotFound or EtcdErrorKind.TooManyRequests)
        {
            LogCampaignFailed(_log, candidate, _name, e.Message);
            return false;
        }

        await using (leadership.ConfigureAwait(false))
        {
            LogLeading(_log, candidate, _name);
            using CancellationTokenSource leading = CancellationTokenSource.CreateLinkedTokenSource(stopping, leadership.Lost);
            try
            {
                await lead(leadership, leading.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (leadership.Lost.IsCancellationRequested)
            {
                // The reason is logged below.
            }
            catch (EtcdException e) when (e.IsOfMember)
            {
                LogCampaignFailed(_log, candidate, _name, e.Message);
                return false;
            }

            if (leadership.LostReason is not { } reason)
            {
                return true;
            }

            LogLost(_log, candidate, _name, reason.Message);
            return false;
        }
    }

    [LoggerMessage(1, LogLevel.Information, "{Candidate} leads the election {Election}")]
    private static partial void LogLeading(ILogger log, string candidate, string election);

    [LoggerMessage(2, LogLevel.Warning, "{Candidate} lost the leadership of {Election} and campaigns again: {Reason}")]
    private static partial void LogLost(ILogger log, string candidate, string election, string reason);

    [LoggerMessage(3, LogLevel.Warning, "{Candidate} left the election {Election} after a failed call and campaigns again: {Reason}")]
    private static partial void LogCampaignFailed(ILogger log, string candidate, string election, string reason);
}
