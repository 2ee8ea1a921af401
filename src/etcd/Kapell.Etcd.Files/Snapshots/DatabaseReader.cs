using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Storage;
using Kapell.Storage.Bolt;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>The hash, revision and size that <c>etcdutl snapshot status</c> prints.</summary>
internal sealed record DatabaseStatus(uint Hash, long Revision, long TotalKeys, long TotalBytes, string Version);

/// <summary>Reads a bbolt database in etcd's schema, written by etcd or Kapell, into a store.</summary>
/// <remarks>etcd: server/storage/mvcc/kvstore.go restore, etcdutl/snapshot</remarks>
internal sealed class DatabaseReader(IDiskFile file, string path, long length)
{
    private readonly BoltReader _bolt = new(file, path, length);

    /// <exception cref="CorruptDatabaseException">The file is damaged or is not an etcd database.</exception>
    /// <param name="values">Takes the values of a large store; null keeps them all in memory.</param>
    public MvccStore ReadStore(ValueFolder? values = null)
    {
        using StoreBuilder builder = new(values);
        try
        {
            _bolt.Visit(DatabaseBuckets.Lease, (key, value) =>
            {
                (long id, long ttl, _) = ReadLease(value);
                builder.AddLease(id, ttl);
            });
            bool there = _bolt.Visit(DatabaseBuckets.Key, (key, value) => builder.Add(ReadRevision(key), value));
            if (!there)
            {
                throw new FormatException("it has no bucket \"key\": it is not etcd's");
            }

            return Build(builder);
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException or OverflowException)
        {
            throw new CorruptDatabaseException(path, 0, e.Message);
        }
    }

    /// <summary>Finds the value that a key got at a revision, without loading the store. Null if the database lacks that write.</summary>
    /// <exception cref="CorruptDatabaseException">The database is damaged.</exception>
    public byte[]? FindValue(byte[] key, long revision)
    {
        byte[]? found = null;
        _bolt.Visit(DatabaseBuckets.Key, (place, record) =>
        {
            if (RevisionKey.TryRead(place, out RevisionKey written) && written.Main == revision && !written.IsTombstone
                && KeyValueRecord.Parse(record) is var entry && entry.Key.SequenceEqual(key))
            {
                found = entry.Value.ToArray();
            }
        });
        return found;
    }

    /// <summary>Reads the users and roles.</summary>
    /// <exception cref="CorruptDatabaseException">The database is damaged.</exception>
    public AuthTables ReadAuth()
    {
        AuthTables auth = new() { Revision = 1 };
        try
        {
            _bolt.Visit(DatabaseBuckets.Auth, (key, value) =>
            {
                if (key.SequenceEqual("authEnabled"u8))
                {
                    auth.Enabled = value.Length == 1 && value[0] == 1;
                }
                else if (key.SequenceEqual("authRevision"u8))
                {
                    auth.Revision = value.Length == sizeof(ulong)
                        ? BinaryPrimitives.ReadUInt64BigEndian(value)
                        : throw new FormatException("the auth revision is not an 8-byte number");
                }
            });
            _bolt.Visit(DatabaseBuckets.AuthUsers, (_, value) => auth.Users.Add(User.Parser.ParseFrom(value)));
            _bolt.Visit(DatabaseBuckets.AuthRoles, (_, value) => auth.Roles.Add(Role.Parser.ParseFrom(value)));
            return auth;
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException)
        {
            throw new CorruptDatabaseException(path, 0, e.Message);
        }
    }

    /// <summary>Reads the active alarms.</summary>
    /// <exception cref="CorruptDatabaseException">The database is damaged.</exception>
    public List<AlarmMember> ReadAlarms() => Guarded(() =>
    {
        List<AlarmMember> alarms = [];
        _bolt.Visit(DatabaseBuckets.Alarm, (key, _) => alarms.Add(AlarmMember.Parser.ParseFrom(key)));
        return alarms;
    });

    /// <summary>Reads the remaining TTL in seconds of the leases that have a checkpoint.</summary>
    /// <exception cref="CorruptDatabaseException">The database is damaged.</exception>
    public List<LeaseCheckpoint> ReadTimesLeft() => Guarded(() =>
    {
        List<LeaseCheckpoint> left = [];
        _bolt.Visit(DatabaseBuckets.Lease, (key, value) =>
        {
            (long id, _, long remaining) = ReadLease(value);
            if (remaining > 0)
            {
                left.Add(new LeaseCheckpoint { ID = id, RemainingTTL = remaining });
            }
        });
        return left;
    });

    /// <summary>Reads the index of the last log entry applied to the database; 0 if it was never saved.</summary>
    /// <exception cref="CorruptDatabaseException">The database is damaged.</exception>
    public ulong ReadConsistentIndex() => Guarded<ulong>(() => Meta(DatabaseBuckets.ConsistentIndex) switch
    {
        null => 0,
        { Length: sizeof(ulong) } bytes => BinaryPrimitives.ReadUInt64BigEndian(bytes),
        { Length: var length } => throw new FormatException($"the consistent index has {length} bytes"),
    });

    /// <summary>Reads the storage version, which etcd writes since 3.6; empty for older databases.</summary>
    public string ReadStorageVersion() => MetaText(DatabaseBuckets.StorageVersion);

    /// <summary>Scans the whole database to compute its hash, revision and key count.</summary>
    public DatabaseStatus ReadStatus()
    {
        uint hash = 0;
        long revision = 0;
        HashSet<byte[]> keys = new(ByteKeys.Instance);
        foreach (string bucket in _bolt.Buckets)
        {
            hash = Crc32C.Append(hash, System.Text.Encoding.Latin1.GetBytes(bucket));
            bool isKeys = bucket == DatabaseBuckets.Key;
            _bolt.Visit(bucket, (key, value) =>
            {
                hash = Crc32C.Append(Crc32C.Append(hash, key), value);
                if (isKeys)
                {
                    revision = Count(keys, key, value);
                }
            });
        }

        return new DatabaseStatus(hash, revision, keys.Count, _bolt.Bytes, MetaText(DatabaseBuckets.StorageVersion));
    }

    private MvccStore Build(StoreBuilder builder)
    {
        // Finish a scheduled compaction, as etcd does at startup.
        long compacted = Math.Max(MetaRevision(DatabaseBuckets.ScheduledCompaction), MetaRevision(DatabaseBuckets.FinishedCompaction));
        return builder.Build(Math.Max(builder.LastRevision, compacted), compacted);
    }

    private static RevisionKey ReadRevision(ReadOnlySpan<byte> bytes) => RevisionKey.TryRead(bytes, out RevisionKey key)
        ? key
        : throw new FormatException($"\"{Convert.ToHexString(bytes)}\" in bucket \"key\" is not a revision");

    private long Count(HashSet<byte[]> keys, ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> value)
    {
        try
        {
            RevisionKey at = ReadRevision(bytes);
            ReadOnlySpan<byte> key = KeyValueRecord.Parse(value).Key;
            if (at.IsTombstone)
            {
                keys.Remove(key.ToArray());
            }
            else
            {
                keys.Add(key.ToArray());
            }

            return at.Main;
        }
        catch (FormatException e)
        {
            throw new CorruptDatabaseException(path, 0, e.Message);
        }
    }

    /// <summary>Parses a leasepb.Lease: ID = 1, TTL = 2, RemainingTTL = 3 (zero without a checkpoint).</summary>
    private static (long Id, long Ttl, long Remaining) ReadLease(ReadOnlySpan<byte> value)
    {
        CodedInputStream input = new(value.ToArray());
        long id = 0;
        long ttl = 0;
        long remaining = 0;
        for (uint tag = input.ReadTag(); tag != 0; tag = input.ReadTag())
        {
            switch (tag)
            {
                case 1 << 3:
                    id = input.ReadInt64();
                    break;
                case 2 << 3:
                    ttl = input.ReadInt64();
                    break;
                case 3 << 3:
                    remaining = input.ReadInt64();
                    break;
                default:
                    input.SkipLastField();
                    break;
            }
        }

        return (id, ttl, remaining);
    }

    private T Guarded<T>(Func<T> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException)
        {
            throw new CorruptDatabaseException(path, 0, e.Message);
        }
    }

    private byte[]? Meta(string name)
    {
        byte[]? found = null;
        _bolt.Visit(DatabaseBuckets.Meta, (key, value) =>
        {
            if (key.SequenceEqual(System.Text.Encoding.ASCII.GetBytes(name)))
            {
                found = value.ToArray();
            }
        });
        return found;
    }

    private string MetaText(string name) => System.Text.Encoding.UTF8.GetString(Meta(name) ?? []);

    private long MetaRevision(string name) => Meta(name) is not { } bytes ? 0 : Math.Max(0, ReadRevision(bytes).Main);

    private sealed class ByteKeys : IEqualityComparer<byte[]>
    {
        public static readonly ByteKeys Instance = new();

        public bool Equals(byte[]? x, byte[]? y) => x.AsSpan().SequenceEqual(y);

        public int GetHashCode(byte[] obj)
        {
            HashCode hash = default;
            hash.AddBytes(obj);
            return hash.ToHashCode();
        }
    }
}
