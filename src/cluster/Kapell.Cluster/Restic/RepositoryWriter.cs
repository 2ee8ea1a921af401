using System.Text.Json.Nodes;
using Kapell.Kubelet.Trees;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Restic;

/// <summary>
/// The only writer of a repository. Packs are written before their index, and that before a snapshot; deletions go the other way. So restic
/// can read the repository after a kill at any step.
/// </summary>
internal sealed class RepositoryWriter : IDisposable
{
    private const int SmallPackBytes = 1 << 20, SmallPacksMax = 32;
    private const long RepackReserve = 128 << 20; // small, because rewriting packs makes room
    private const double UsedMin = 0.75;
    private readonly Repository _repository;
    private readonly BlobIndex _index;
    private readonly IndexFiles _indexFiles;
    private readonly DamagedFiles _damaged;
    private readonly HashSet<BlobId> _unreadSnapshots = [];

    /// <summary>Creates the repository if it is missing. The caller must keep other writers out.</summary>
    /// <param name="stepped">See <see cref="Repository.Stepped"/>.</param>
    public RepositoryWriter(string folder, string password, DateTimeOffset now, Action? stepped = null)
    {
        _repository = new Repository(folder, password) { Stepped = stepped };
        (_index, _indexFiles) = (new BlobIndex(_repository, _repository.Scratch), new IndexFiles(_repository));
        _damaged = new DamagedFiles(_repository, now);
        _repository.Prepare(now);
        Directory.CreateDirectory(_repository.Scratch);
    }

    /// <summary>The number of packs in which this writer has found damage.</summary>
    public int DamagedPacks { get; private set; }

    /// <summary>Free bytes that a copy must leave.</summary>
    public long Reserve { get; set; }

    /// <summary>True if <see cref="ReadSnapshots"/> has left out a snapshot whose files may still be wanted.</summary>
    public bool HasLostSnapshots => _unreadSnapshots.Count > 0;

    /// <summary>True while restic uses the repository. It renews its locks, and ignores those of over 30 minutes.</summary>
    public bool IsInUse(DateTimeOffset now) => _repository.List(Repository.Locks)
        .Exists(id => (now - File.GetLastWriteTimeUtc(_repository.PathOf(Repository.Locks, id))).Duration() < TimeSpan.FromMinutes(30));

    /// <param name="earlier">The trees whose files need not be read again.</param>
    public SnapshotWriter BeginCopy(IReadOnlyList<BlobId> earlier, CancellationToken stopping)
    {
        for (HashSet<BlobId> scrubbed = []; ;)
        {
            _index.Refresh(stopping);
            SnapshotWriter copy = new(_repository, _index, Reserve);
            HashSet<BlobId> damaged;
            try
            {
                damaged = [.. earlier.SelectMany(tree => copy.BuildOn(tree, stopping)).Where(scrubbed.Add)];
            }
            catch
            {
                copy.Dispose();
                throw;
            }

            if (damaged.Count == 0)
            {
                return copy;
            }

            // An unchanged folder gives the same tree, which is stored only if the repository lacks it.
            copy.Dispose();
            Scrub(damaged.Contains, stopping);
        }
    }

    /// <param name="path">The absolute path that restic shows for the tree's only entry.</param>
    public BlobId AddSnapshot(BlobId tree, string path, string host, IEnumerable<string> tags, DateTimeOffset at)
    {
        _indexFiles.Update(_index.Packs);
        return _repository.WriteJson(Repository.Snapshots, JsonBytes.Of(new JsonObject
        {
            ["time"] = KubeTime.Format(at),
            ["tree"] = $"{tree}",
            ["paths"] = new JsonArray(path),
            ["hostname"] = host,
            ["tags"] = new JsonArray([.. tags.Select(static tag => JsonValue.Create(tag))]),
        }));
    }

    /// <summary>Reads the snapshots, and sets the damaged ones aside, at which restic would stop.</summary>
    public List<Snapshot> ReadSnapshots()
    {
        List<Snapshot> snapshots = [];
        _damaged.Review(Repository.Snapshots);
        _unreadSnapshots.UnionWith(_damaged.Snapshots);
        foreach (BlobId id in _repository.List(Repository.Snapshots))
        {
            if (Snapshot.Read(_repository, id) is { } snapshot)
            {
                snapshots.Add(snapshot);
                continue;
            }

            _unreadSnapshots.Add(id);
            if (!_repository.IsIntact(Repository.Snapshots, id))
            {
                _damaged.SetAside(Repository.Snapshots, id);
            }
        }

        return snapshots;
    }

    public void Forget(Snapshot snapshot) => _repository.Discard(Repository.Snapshots, snapshot.Id);

    /// <summary>
    /// Verifies some packs, and replaces the damaged ones by their intact blobs. The next copy then reads the files of the lost blobs
    /// again, which also mends the earlier snapshots of those files.
    /// </summary>
    public void Scrub(Func<BlobId, bool> isDue, CancellationToken stopping)
    {
        bool IsDamaged(BlobId pack)
        {
            stopping.ThrowIfCancellationRequested();
            return !_repository.IsIntact(Repository.Packs, pack);
        }

        _damaged.Review(Repository.Packs);
        _index.Refresh(stopping);
        List<BlobId> suspects = _repository.List(Repository.Suspects);
        HashSet<BlobId> damaged = [.. _index.Packs.Where(pack => isDue(pack) || suspects.Contains(pack)).Where(IsDamaged)];
        Repack(damaged, static _ => true, stopping);
        damaged.UnionWith(_index.Unreadable.Where(IsDamaged));
        _index.Unreadable.Clear();
        Remove(damaged, _damaged.SetAside);
        suspects.ForEach(pack => _repository.Delete(Repository.Suspects, pack));
        DamagedPacks += damaged.Count;
    }

    /// <summary>The stored size of the blobs that these trees need.</summary>
    public long BytesOf(IEnumerable<BlobId> trees, CancellationToken stopping)
    {
        _index.Refresh(stopping);
        using SpoolTable<BlobKey, bool> used = FindUsed(trees, lost: [], stopping);
        return _index.Packs.SelectMany(pack => PackHeader.Read(_repository, pack)).Where(blob => used.Contains(blob.Key))
            .Sum(static blob => (long)blob.Length);
    }

    /// <summary>Deletes the blobs that none of these trees needs. A pack is rewritten once a quarter of it is unused.</summary>
    public void Prune(IEnumerable<BlobId> trees, CancellationToken stopping)
    {
        _index.Refresh(stopping);
        HashSet<BlobId> lost = [.. _unreadSnapshots];
        using SpoolTable<BlobKey, bool> used = FindUsed(trees, lost, stopping);
        (HashSet<BlobId> unused, HashSet<BlobId> wasteful, HashSet<BlobId> small) = ([], [], []);
        foreach (BlobId pack in _index.Packs.Except(_damaged.PacksNeededBy(lost, [.. _index.Packs])))
        {
            List<PackedBlob> blobs = PackHeader.Read(_repository, pack);
            long all = blobs.Sum(static blob => (long)blob.Length);
            long needed = blobs.Where(blob => used.Contains(blob.Key) && IsIndexedCopy(pack, blob)).Sum(static blob => (long)blob.Length);
            HashSet<BlobId>? fate = needed switch
            {
                0 => unused,
                _ when needed < all * UsedMin => wasteful,
                _ => all < SmallPackBytes ? small : null,
            };
            fate?.Add(pack);
        }

        Remove(unused, _repository.Discard); // first, because it needs no room
        wasteful.UnionWith(small.Count > SmallPacksMax ? small : []);

        // In batches, so that the old and the new packs together need little room.
        foreach (HashSet<BlobId> batch in wasteful.Chunk(2 * SmallPacksMax).Select(static batch => batch.ToHashSet()))
        {
            Repack(batch, used.Contains, stopping);
            Remove(batch, _repository.Discard);
        }
    }

    public void Dispose()
    {
        _index.Dispose();
        _repository.Dispose();
    }

    /// <summary>False for a duplicate, as an interrupted prune leaves it.</summary>
    private bool IsIndexedCopy(BlobId pack, PackedBlob blob) => _index.Find(blob.Key) == (pack, blob);

    /// <param name="lost">Gets the trees that cannot be read. The blobs below them are not found.</param>
    private SpoolTable<BlobKey, bool> FindUsed(IEnumerable<BlobId> trees, HashSet<BlobId> lost, CancellationToken stopping)
    {
        SpoolTable<BlobKey, bool> used = new(_repository.Scratch);
        using BlobReader reader = new(_repository, _index, _repository.Scratch);
        using TreeCursor cursor = new(reader, _repository.Scratch);
        try
        {
            bool IsNew(BlobId tree) => used.Set(new BlobKey(tree, IsTree: true), true);
            foreach (BlobId id in trees.SelectMany(root => cursor.Survey(root, IsNew, stopping)).SelectMany(_ => cursor.Content))
            {
                used.Set(new BlobKey(id, IsTree: false), true);
            }

            lost.UnionWith(cursor.Lost);
            return used;
        }
        catch
        {
            used.Dispose();
            throw;
        }
    }

    /// <summary>Copies the wanted blobs of some packs into new ones, without those that are damaged.</summary>
    private void Repack(HashSet<BlobId> packs, Func<BlobKey, bool> isWanted, CancellationToken stopping)
    {
        using BlobReader reader = new(_repository, _index, _repository.Scratch);
        using BlobWriter writer = new(_repository, _index, RepackReserve);
        using Spool stored = new(_repository.Scratch, memoryBytes: 2 * BlobWriter.BlockBytes);
        bool TryRead(BlobId pack, PackedBlob blob)
        {
            try
            {
                reader.ReadStored(pack, blob, stored);
                return true;
            }
            catch (Exception e) when (Repository.IsDamage(e))
            {
                return false;
            }
        }

        foreach (BlobId pack in packs)
        {
            foreach (PackedBlob blob in PackHeader.Read(_repository, pack).Where(blob => isWanted(blob.Key) && IsIndexedCopy(pack, blob)))
            {
                stopping.ThrowIfCancellationRequested();
                if (TryRead(pack, blob))
                {
                    writer.Store(blob.Key, stored, blob.Unpacked);
                }
            }
        }

        writer.Flush();
    }

    private void Remove(HashSet<BlobId> packs, Action<string, BlobId> delete)
    {
        _index.Forget(packs);
        try
        {
            _indexFiles.Update(_index.Packs);
        }
        catch (IOException e) when (DiskError.IsFull(e))
        {
            // The deletions make room for the index.
        }

        foreach (BlobId pack in packs)
        {
            delete(Repository.Packs, pack);
        }

        _indexFiles.Update(_index.Packs);
    }
}
