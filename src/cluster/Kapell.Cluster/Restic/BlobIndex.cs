using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>
/// Finds the pack of each blob. It is read from the packs' headers, so it knows exactly the packs that exist, also those of a killed
/// backup. <see cref="IndexFiles"/> keeps the same for restic.
/// </summary>
/// <param name="scratch">See <see cref="Spool"/>.</param>
internal sealed class BlobIndex(Repository repository, string scratch) : IDisposable
{
    private readonly SpoolTable<BlobKey, Place> _places = new(scratch);
    private readonly List<Pack> _packs = [];
    private readonly HashSet<BlobId> _listed = [];

    /// <summary>The finished packs whose blobs are known.</summary>
    public IEnumerable<BlobId> Packs => _packs.Where(static pack => !pack.IsGone).Select(static pack => pack.Id).OfType<BlobId>();

    /// <summary>The packs whose headers are damaged, and which no index file lists.</summary>
    public List<BlobId> Unreadable { get; } = [];

    /// <summary>Reads the packs that have appeared since the last call, and all of them if one has gone.</summary>
    /// <returns>False if nothing has changed.</returns>
    public bool Refresh(CancellationToken stopping)
    {
        HashSet<BlobId> present = [.. repository.List(Repository.Packs)];
        bool isChanged = !present.SetEquals(_listed);
        if (!present.IsSupersetOf(_listed))
        {
            // The table has one place for each blob, and a pack that has gone may have hidden another.
            Forget(_listed);
            _listed.Clear();
            Unreadable.Clear();
        }

        foreach (BlobId id in present.Where(_listed.Add))
        {
            stopping.ThrowIfCancellationRequested();
            if (ReadHeader(id) is { } blobs)
            {
                int number = Begin();
                blobs.ForEach(blob => Add(number, blob));
                Finish(number, id);
            }
        }

        return isChanged;
    }

    /// <summary>True also for a blob in a pack that is being written.</summary>
    public bool Contains(BlobKey key) => _places.TryGet(key, out Place place) && !_packs[place.Pack].IsGone;

    /// <returns>Null if no finished pack has the blob.</returns>
    public (BlobId Pack, PackedBlob Blob)? Find(BlobKey key) =>
        _places.TryGet(key, out Place place) && _packs[place.Pack] is { IsGone: false, Id: { } pack }
            ? (pack, new PackedBlob(key, place.Offset, place.Length, place.Unpacked)) : null;

    /// <returns>The number of a new pack.</returns>
    public int Begin()
    {
        _packs.Add(new Pack(Id: null, IsGone: false));
        return _packs.Count - 1;
    }

    public void Add(int pack, PackedBlob blob) => _places.Set(blob.Key, new Place(blob.Offset, pack, blob.Length, blob.Unpacked));

    public void Finish(int pack, BlobId id)
    {
        _packs[pack] = new Pack(id, IsGone: false);
        _listed.Add(id);
    }

    public void Discard(int pack) => _packs[pack] = _packs[pack] with { IsGone = true };

    public void Forget(IReadOnlySet<BlobId> packs)
    {
        foreach (int number in Enumerable.Range(0, _packs.Count).Where(n => _packs[n].Id is { } id && packs.Contains(id)))
        {
            Discard(number);
        }
    }

    public void Dispose() => _places.Dispose();

    private List<PackedBlob>? ReadHeader(BlobId pack)
    {
        try
        {
            return PackHeader.Read(repository, pack);
        }
        catch (FileNotFoundException)
        {
            return null; // A writer has just moved its blobs, which the next refresh finds.
        }
        catch (Exception e) when (Repository.IsDamage(e))
        {
            Unreadable.Add(pack);
            return null;
        }
    }

    private readonly record struct Place(long Offset, int Pack, int Length, int Unpacked);

    /// <param name="Id">Null while the pack is being written.</param>
    private readonly record struct Pack(BlobId? Id, bool IsGone);
}
