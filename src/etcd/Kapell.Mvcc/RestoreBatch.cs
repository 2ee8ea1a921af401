using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Kapell.Mvcc;

/// <summary>
/// Buffers changes while a store is loaded and inserts them into the index in key order. In revision order each insert would miss the CPU
/// cache, which costs a minute and a half for ten million keys. The sort compares seven cached key bytes at a time, so each key is read
/// once per depth (Bentley and Sedgewick, "Fast algorithms for sorting and searching strings").
/// </summary>
/// <param name="index">The index to fill; nothing else may use it until <see cref="Flush"/> has returned.</param>
/// <param name="beside">Runs the insertion of one batch, possibly on another thread, while the next batch is collected.</param>
internal sealed class RestoreBatch(KeyIndex index, Func<Action, Task> beside)
{
    /// <summary>Changes per batch: 24 MiB, and enough that neighbours in a batch are close together in an index of many millions.</summary>
    private const int Capacity = 1 << 20;

    private const int BytesAtOnce = 7;

    /// <summary>The prefetch distance, in records.</summary>
    private const int Ahead = 8;

    /// <summary>
    /// The recursion limit of the sort. Beyond it whole keys are compared, because keys that are prefixes of each other recurse once per
    /// key.
    /// </summary>
    private const int CallsMax = 64;

    private List<Change> _changes = [];
    private List<Change> _sorting = [];
    private Task _running = Task.CompletedTask;
    private long _last;

    /// <exception cref="FormatException">The changes are not in revision order, or a key already has a later change.</exception>
    public void Add(RevisionItem item)
    {
        if (item.Main < _last)
        {
            throw new FormatException($"a change of revision {item.Main} follows one of the later revision {_last}");
        }

        _last = item.Main;
        _changes.Add(new Change { Item = item });
        if (_changes.Count == Capacity)
        {
            _running.GetAwaiter().GetResult();
            (_changes, _sorting) = (_sorting, _changes);
            _running = beside(() => PutIntoIndex(_sorting));
        }
    }

    /// <summary>Inserts the remaining changes and waits until the index is complete.</summary>
    /// <exception cref="FormatException">A key already has a later change.</exception>
    public void Flush()
    {
        _running.GetAwaiter().GetResult();
        PutIntoIndex(_changes);
    }

    /// <summary>Waits for the running insertion to end and ignores its errors, so the index can be disposed.</summary>
    public void Abandon() => ((IAsyncResult)_running).AsyncWaitHandle.WaitOne();

    private void PutIntoIndex(List<Change> gathered)
    {
        Span<Change> changes = CollectionsMarshal.AsSpan(gathered);
        Sort(changes, 0, 0);
        for (int i = 0; i < changes.Length; i++)
        {
            Prefetch(changes, i);
            index.Restore(changes[i].Key, changes[i].Item);
        }

        gathered.Clear();
    }

    /// <summary>Sorts by key, then by revision. All keys share their first <paramref name="at"/> bytes.</summary>
    private static void Sort(Span<Change> changes, int at, int calls)
    {
        if (changes.Length < 2)
        {
            return;
        }

        if (calls == CallsMax)
        {
            changes.Sort(static (a, b) => a.Key.SequenceCompareTo(b.Key) is var order && order != 0 ? order : a.CompareRevision(b));
            return;
        }

        at += CommonLength(changes, at);
        for (int i = 0; i < changes.Length; i++)
        {
            Prefetch(changes, i);
            changes[i].Head = HeadOf(changes[i].Key, at);
        }

        changes.Sort(static (a, b) => a.Head.CompareTo(b.Head));
        for (int start = 0, end; start < changes.Length; start = end)
        {
            ulong head = changes[start].Head;
            for (end = start + 1; end < changes.Length && changes[end].Head == head; end++)
            {
            }

            Span<Change> equal = changes[start..end];
            if ((head & 0xFF) > BytesAtOnce)
            {
                Sort(equal, at + BytesAtOnce, calls + 1);
            }
            else if (equal.Length > 1)
            {
                equal.Sort(static (a, b) => a.CompareRevision(b));
            }
        }
    }

    private static void Prefetch(ReadOnlySpan<Change> changes, int at)
    {
        if (at + Ahead < changes.Length)
        {
            RecordPages.Prefetch(changes[at + Ahead].Item.Address);
        }
    }

    /// <summary>How many bytes after the first <paramref name="at"/> all keys have in common.</summary>
    private static int CommonLength(ReadOnlySpan<Change> changes, int at)
    {
        ReadOnlySpan<byte> common = changes[0].Key[at..];
        for (int i = 1; i < changes.Length; i++)
        {
            Prefetch(changes, i);
            common = common[..common.CommonPrefixLength(changes[i].Key[at..])];
        }

        return common.Length;
    }

    /// <summary>
    /// Packs seven bytes of a key (zero-padded) and a last byte with their count, or 8 if the key is longer. The result sorts like the
    /// keys; two equal results with a count below 8 mean equal keys.
    /// </summary>
    private static ulong HeadOf(ReadOnlySpan<byte> key, int at)
    {
        ReadOnlySpan<byte> rest = key[at..];
        if (rest.Length > BytesAtOnce)
        {
            return (BinaryPrimitives.ReadUInt64BigEndian(rest) & ~0xFFUL) | (BytesAtOnce + 1);
        }

        ulong head = 0;
        for (int i = 0; i < rest.Length; i++)
        {
            head |= (ulong)rest[i] << (56 - (8 * i));
        }

        return head | (uint)rest.Length;
    }

    private struct Change
    {
        public ulong Head;
        public RevisionItem Item;

        public readonly ReadOnlySpan<byte> Key => RecordPages.KeyOf(Item.Address);

        public readonly int CompareRevision(in Change other) => Item.Main != other.Item.Main
            ? Item.Main.CompareTo(other.Item.Main)
            : RecordPages.SubOf(Item.Address).CompareTo(RecordPages.SubOf(other.Item.Address));
    }
}
