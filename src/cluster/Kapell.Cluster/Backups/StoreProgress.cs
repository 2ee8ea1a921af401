using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Backups;

/// <summary>The revision that this server's store has reached, and whether a quorum confirms that it is the newest.</summary>
/// <param name="ConfirmedAt">When the revision was the cluster's newest. Null: the server is cut off or lags, so it may be stale.</param>
internal sealed record StoreProgress(long Revision, bool IsLearner, DateTimeOffset? ConfirmedAt)
{
    private const int CatchUpPolls = 30, TriesMax = 3;
    private static readonly TimeSpan CatchUpPoll = TimeSpan.FromMilliseconds(100);

    /// <summary>An older answer dates nothing: the process may have been frozen since the quorum gave it.</summary>
    private static readonly TimeSpan FreshFor = TimeSpan.FromSeconds(10);

    public static UpException Stale(string refused) => new(
        $"{refused}: no quorum confirms that this server's store is current, so it is cut off or lags",
        "kapell status shows the servers; kapell backup save FILE saves the store as it is");

    /// <exception cref="UpException">The store does not answer.</exception>
    public static async Task<StoreProgress> ReadAsync(StoreMembers members, TimeProvider time, CancellationToken stopping)
    {
        async Task<EtcdStatus> OwnAsync() => await members.OwnStatusAsync(stopping)
            ?? throw new UpException("this server's store does not answer", "kapell status shows why");
        EtcdStatus own = await OwnAsync();

        // A learner serves no linearizable read, so it asks the other members and waits until it has their revision.
        foreach (string url in own.IsLearner ? members.Known : [members.LocalUrl])
        {
            long began = time.GetTimestamp();
            if (await NewestAsync(members, url, stopping) is not { } newest)
            {
                continue;
            }

            DateTimeOffset now = time.GetUtcNow();
            bool isFresh = time.GetElapsedTime(began) < FreshFor;
            for (int i = 0; own.IsLearner && own.Revision < newest && i < CatchUpPolls; i++)
            {
                await time.DelayAsync(CatchUpPoll, stopping);
                own = await OwnAsync();
            }

            if (isFresh && (!own.IsLearner || own.Revision >= newest))
            {
                return new StoreProgress(newest, own.IsLearner, now);
            }
        }

        return new StoreProgress(own.Revision, own.IsLearner, null);
    }

    /// <summary>Repeats <see cref="ReadAsync"/> until a quorum confirms it, because a busy machine may miss a call's deadline.</summary>
    /// <exception cref="UpException">The store does not answer.</exception>
    public static async Task<StoreProgress> ReadPatientlyAsync(StoreMembers members, TimeProvider time, CancellationToken stopping)
    {
        for (int tries = 1; tries < TriesMax; tries++)
        {
            try
            {
                if (await ReadAsync(members, time, stopping) is { ConfirmedAt: not null } progress)
                {
                    return progress;
                }
            }
            catch (UpException)
            {
                // The last try reports a store that stays silent.
            }
        }

        return await ReadAsync(members, time, stopping);
    }

    /// <summary>Asks a voter with one call instead of two. Null if no quorum confirms it.</summary>
    public static async Task<StoreProgress?> TryReadVoterAsync(StoreMembers members, TimeProvider time, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        long? newest = await NewestAsync(members, members.LocalUrl, stopping);
        DateTimeOffset now = time.GetUtcNow();
        return newest is { } revision && time.GetElapsedTime(began) < FreshFor ? new StoreProgress(revision, false, now) : null;
    }

    /// <summary>Reads the revision linearizably; null if the member has no quorum.</summary>
    private static async Task<long?> NewestAsync(StoreMembers members, string url, CancellationToken stopping)
    {
        try
        {
            return (await members.UseAsync([url], store => store.RangeAsync(new EtcdRange("/"u8.ToArray()), stopping))).Revision;
        }
        catch (EtcdException)
        {
            return null;
        }
    }
}
