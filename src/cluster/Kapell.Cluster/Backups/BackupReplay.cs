using System.Security.Cryptography;
using System.Text;
using Kapell.Cluster.Objects;
using Kapell.Etcd.Client;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>Applies the changes of a <see cref="BackupLog"/> to a snapshot file.</summary>
internal static class BackupReplay
{
    /// <param name="snapshot">The snapshot file, which is replaced by one that includes the changes.</param>
    /// <param name="changes">See <see cref="BackupLogRecord.Changes"/>.</param>
    /// <param name="volumes">Null leaves the paths of volumes as they are.</param>
    /// <param name="dropped">The prefixes of keys to delete.</param>
    /// <exception cref="InvalidDataException">The snapshot is damaged.</exception>
    public static void Run(string snapshot, IReadOnlyDictionary<string, byte[]?> changes, VolumeRelocation? volumes = null,
        IReadOnlyList<string>? dropped = null)
    {
        if (changes.Count == 0 && volumes is not { MayMoveAny: true } && dropped is null or [])
        {
            return;
        }

        using SnapshotEditor store = new(new FileDisk(), snapshot);
        foreach ((string key, byte[]? value) in changes)
        {
            store.Set(Encoding.Latin1.GetBytes(key), value);
        }

        foreach ((byte[] key, byte[] value) in store.Range(VolumeRelocation.Prefix, EtcdRange.EndOfPrefix(VolumeRelocation.Prefix)))
        {
            if (volumes?.Move(value) is { } moved)
            {
                store.Set(key, moved);
            }
        }

        foreach (byte[] prefix in (dropped ?? []).Select(Encoding.Latin1.GetBytes))
        {
            Array.ForEach([.. store.Range(prefix, EtcdRange.EndOfPrefix(prefix))], entry => store.Set(entry.Key, null));
        }

        store.Save();
    }

    /// <summary>The claims in a snapshot whose data lies on the disk of one node.</summary>
    public static IReadOnlyList<LocalClaim> Claims(string snapshot)
    {
        using SnapshotEditor store = new(new FileDisk(), snapshot);
        return [.. ObjectsAt(store, VolumeRelocation.Prefix).Select(LocalClaims.Of).OfType<LocalClaim>()];
    }

    /// <summary>Finds, for some of a snapshot's <see cref="Claims"/>, the other claims that pods use together with each.</summary>
    public static List<(LocalClaim Claim, LocalClaim Companion)> CompanionsOf(string snapshot, IEnumerable<LocalClaim> claims)
    {
        using SnapshotEditor store = new(new FileDisk(), snapshot);

        // A released volume may still name a claim that was created anew.
        LocalClaim[] bound = [.. ObjectsAt(store, VolumeRelocation.Prefix).Where(static volume => volume.Status.Text("phase") == "Bound")
            .Select(LocalClaims.Of).OfType<LocalClaim>()];
        ClaimUsers UsersIn(string space)
        {
            IReadOnlyList<KubeObject> List(GroupVersionResource kind) =>
                ObjectsAt(store, Encoding.UTF8.GetBytes($"/registry/{kind.Resource}/{space}/"));
            return ClaimUsers.Among(ClaimUsers.Kinds.ToDictionary(static kind => kind, List), space, bound.Select(static c => c.Name));
        }

        return
        [
            .. from claim in claims.Intersect(bound)
               group claim by ClaimGroup.KeyOf(claim.Name).Namespace into space
               let users = UsersIn(space.Key)
               from claim in space
               from other in ClaimGroup.Of(claim, bound, users).Claims.Except([claim])
               select (claim, other),
        ];
    }

    /// <summary>The SHA-256 of each object in a snapshot, by its key in Latin-1.</summary>
    public static Dictionary<string, byte[]> Digests(string snapshot)
    {
        using SnapshotEditor store = new(new FileDisk(), snapshot);
        return store.Range(BackupLogWriter.Registry, EtcdRange.EndOfPrefix(BackupLogWriter.Registry))
            .ToDictionary(static e => Encoding.Latin1.GetString(e.Key), static e => SHA256.HashData(e.Value));
    }

    private static KubeObject[] ObjectsAt(SnapshotEditor store, ReadOnlySpan<byte> prefix) =>
        [.. store.Range(prefix, EtcdRange.EndOfPrefix(prefix)).Where(static e => e.Value is [(byte)'{', ..])
            .Select(static e => new KubeObject(e.Value))];
}
