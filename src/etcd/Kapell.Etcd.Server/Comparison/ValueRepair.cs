using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Logging;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>
/// Repairs damaged values in their files, each from any member that has it. This member's own checksum decides whether a copy is right, so
/// a repair needs no quorum, and changes neither Raft's state nor the store's content. Thread-safe.
/// </summary>
/// <param name="reading">Runs an action on the current store while that cannot change.</param>
internal sealed class ValueRepair(Action<Action<MvccStore>> reading, IComparedMembers members, ILogger logger)
{
    private readonly SemaphoreSlim _one = new(1);
    private volatile ValueDamage[] _lost = [];

    /// <summary>The keys whose current values no other member had at the last attempt. Call it as a reader of the store.</summary>
    public IEnumerable<byte[]> LostKeys(MvccStore store) =>
        _lost.Where(damage => store.Locate(damage) is { IsCurrent: true }).Select(static damage => damage.Key);

    /// <summary>True if the last attempt got an intact copy of a value, but could not write it.</summary>
    public bool HasUnwritten { get; private set; }

    /// <summary>Tries once to repair each value whose damage is known.</summary>
    /// <returns>True if all were repaired.</returns>
    public async Task<bool> TryRepairAsync(CancellationToken cancellation)
    {
        List<Wanted> wanted = [];
        await _one.WaitAsync(cancellation);
        try
        {
            reading(store => Collect(store, wanted));
            List<ValueDamage> lost = [];
            bool areAllWritten = true;
            foreach (Wanted value in wanted)
            {
                if (await FetchAsync(value, cancellation) is { } copy)
                {
                    areAllWritten &= TryWrite(value.Damage, copy.Record, copy.Member);
                }
                else
                {
                    lost.Add(value.Damage);
                }
            }

            (_lost, HasUnwritten) = ([.. lost], !areAllWritten);
            return lost.Count == 0 && areAllWritten;
        }
        finally
        {
            wanted.ForEach(static value => value.Damage.File.Release());
            _one.Release();
        }
    }

    private static void Collect(MvccStore store, List<Wanted> wanted)
    {
        foreach (ValueDamage damage in store.Values?.Damages ?? [])
        {
            if (store.Locate(damage) is not { } found)
            {
                damage.File.ForgetDamage(damage.Place); // A deferred read has failed after a compaction freed its record.
                continue;
            }

            damage.File.Retain();
            wanted.Add(new Wanted(damage, found.Revision));
        }
    }

    private async Task<(ulong Member, ByteString Record)?> FetchAsync(Wanted value, CancellationToken cancellation)
    {
        CompareRequest request = new() { Read = true, Start = ByteString.CopyFrom(value.Damage.Key), Revision = value.Revision };
        foreach ((ulong member, CompareAnswer answer) in await members.OthersAsync(request, cancellation))
        {
            if (value.Damage.Place.Matches(answer.Record.Span))
            {
                return (member, answer.Record);
            }
        }

        return null;
    }

    private bool TryWrite(ValueDamage damage, ByteString record, ulong member)
    {
        string key = Difference.Show(damage.Key);
        try
        {
            damage.File.KeepCopy();
        }
        catch (IOException e)
        {
            ServerLog.DamagedFileNotKept(logger, e.Message);
        }

        try
        {
            damage.File.Repair(damage, record.Span);
            ServerLog.ValueRepaired(logger, key, member);
            return true;
        }
        catch (IOException e)
        {
            ServerLog.ValueNotRepaired(logger, key, e.Message);
            return false;
        }
    }

    private sealed record Wanted(ValueDamage Damage, long Revision);
}
