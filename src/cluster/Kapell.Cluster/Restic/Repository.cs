using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Storage;
using Org.BouncyCastle.Crypto.Generators;
using ZstdSharp;

namespace Kapell.Cluster.Restic;

/// <summary>
/// The files of a restic repository in version 2, as restic's design document describes them. The master key is derived from the password,
/// so only restic needs the key file and the config, and damage to them costs nothing. Not thread-safe.
/// </summary>
/// <param name="password">A secret of at least 128 random bits.</param>
internal sealed class Repository(string folder, string password) : IDisposable
{
    public const string Packs = "data", Indexes = "index", Snapshots = "snapshots", Locks = "locks", Keys = "keys";

    /// <summary>While this folder exists, it gets an empty file KIND-ID for each <see cref="Discard"/>.</summary>
    public const string Discarded = "discarded";

    /// <summary>The folder with an empty file for each pack that a reader has found damaged, for the next scrub.</summary>
    public const string Suspects = "suspects";

    private const byte Compressed = 2;
    private const UnixFileMode OnlyOwner = DurableFile.Private | UnixFileMode.UserExecute;

    public string Folder => folder;

    /// <summary>The folder of a writer's unfinished files.</summary>
    public string Scratch => Path.Combine(folder, "tmp");

    public ResticKey Key { get; } = new(MasterKey(password));

    /// <summary>Is called after each file that appears or goes: the states that a kill can leave.</summary>
    public Action? Stepped { get; init; }

    /// <summary>Creates what is missing or damaged of the folders, the key file and the config.</summary>
    public void Prepare(DateTimeOffset now)
    {
        foreach (string path in new[] { Packs, Indexes, Snapshots, Locks, Keys }.Select(kind => Path.Combine(folder, kind)).Prepend(folder))
        {
            CreateFolder(path);
        }

        List(Keys).FindAll(key => !IsIntact(Keys, key)).ForEach(key => Delete(Keys, key));
        if (List(Keys).Count == 0)
        {
            Write(Keys, KeyFile(now));
        }

        if (!HasConfig())
        {
            // Only restic's own backups use the polynomial. This one is irreducible, as it demands.
            string id = RandomNumberGenerator.GetHexString(2 * BlobId.Bytes, lowercase: true);
            JsonObject config = new() { ["version"] = 2, ["id"] = id, ["chunker_polynomial"] = "3da3358b4dc173" };
            DurableFile.Write(Path.Combine(folder, "config"), Key.Seal(JsonBytes.Of(config)));
        }
    }

    public string PathOf(string kind, BlobId id) =>
        kind == Packs ? Path.Combine(folder, kind, $"{id}"[..2], $"{id}") : Path.Combine(folder, kind, $"{id}");

    public List<BlobId> List(string kind) => !Directory.Exists(Path.Combine(folder, kind)) ? []
        : [.. Directory.EnumerateFiles(Path.Combine(folder, kind), "*", SearchOption.AllDirectories)
            .Select(static path => BlobId.Parse(Path.GetFileName(path))).OfType<BlobId>()];

    /// <summary>True if a file still has the hash that is its name.</summary>
    public bool IsIntact(string kind, BlobId id)
    {
        try
        {
            using FileStream file = File.OpenRead(PathOf(kind, id));
            return BlobId.Of(file) == id;
        }
        catch (IOException e) when (IsDamage(e))
        {
            return false;
        }
    }

    /// <summary>True if an error says that stored bytes are lost, and not that they cannot be read at present.</summary>
    public static bool IsDamage(Exception e) => e is InvalidDataException or EndOfStreamException or IOException { HResult: 5 }; // EIO

    /// <summary>Reads an index or a snapshot.</summary>
    /// <returns>Null if it is damaged.</returns>
    public JsonDocument? ReadJson(string kind, BlobId id)
    {
        try
        {
            Memory<byte> plain = Key.Open(File.ReadAllBytes(PathOf(kind, id)));
            if (plain.Span is not [Compressed, ..])
            {
                return JsonDocument.Parse(plain);
            }

            using DecompressionStream unpacked = new(new MemoryStream(plain[1..].ToArray()));
            return JsonDocument.Parse(unpacked);
        }
        catch (Exception e) when (IsDamage(e))
        {
            return null;
        }
    }

    public BlobId WriteJson(string kind, ReadOnlySpan<byte> json)
    {
        using Compressor compressor = new();
        return Write(kind, Key.Seal([Compressed, .. compressor.Wrap(json)]));
    }

    /// <summary>Moves a synced pack from <see cref="Scratch"/> to its place.</summary>
    public void AddPack(string file, BlobId id)
    {
        CreateFolder(DurableFile.ParentOf(PathOf(Packs, id)));
        DurableFile.Rename(file, PathOf(Packs, id));
        Stepped?.Invoke();
    }

    public void Delete(string kind, BlobId id)
    {
        File.Delete(PathOf(kind, id));
        DurableFile.SyncName(PathOf(kind, id));
        Stepped?.Invoke();
    }

    /// <summary>Deletes a file that nothing needs any more, and notes that for the repository's copy in a bucket.</summary>
    public void Discard(string kind, BlobId id)
    {
        Delete(kind, id);
        try
        {
            UnsyncedFile.Write(Path.Combine(folder, Discarded, $"{kind}-{id}"), []);
        }
        catch (IOException e) when (e is DirectoryNotFoundException || DiskError.IsFull(e))
        {
            // There is no bucket, or it keeps a file too many.
        }
    }

    public void Dispose() => Key.Dispose();

    private static byte[] MasterKey(string password) => HKDF.DeriveKey(
        HashAlgorithmName.SHA256, Encoding.UTF8.GetBytes(password), ResticKey.Bytes, info: [.. "kapell restic master key"u8]);

    private static void CreateFolder(string path)
    {
        if (!Directory.Exists(path))
        {
            _ = OperatingSystem.IsWindows() ? Directory.CreateDirectory(path) : Directory.CreateDirectory(path, OnlyOwner);
            DurableFile.SyncName(path);
        }
    }

    private BlobId Write(string kind, byte[] content)
    {
        BlobId id = BlobId.Of(content);
        DurableFile.Write(PathOf(kind, id), content);
        Stepped?.Invoke();
        return id;
    }

    private bool HasConfig()
    {
        try
        {
            return !Key.Open(File.ReadAllBytes(Path.Combine(folder, "config"))).IsEmpty;
        }
        catch (Exception e) when (e is FileNotFoundException || IsDamage(e))
        {
            return false;
        }
    }

    private byte[] KeyFile(DateTimeOffset now)
    {
        const int Cost = 1024, BlockSize = 8; // low, because the password cannot be guessed
        byte[] master = MasterKey(password), salt = RandomNumberGenerator.GetBytes(64);
        JsonObject secret = new()
        {
            ["mac"] = new JsonObject { ["k"] = Convert.ToBase64String(master[32..48]), ["r"] = Convert.ToBase64String(master[48..]) },
            ["encrypt"] = Convert.ToBase64String(master[..32]),
        };
        using ResticKey user = new(SCrypt.Generate(Encoding.UTF8.GetBytes(password), salt, Cost, BlockSize, p: 1, ResticKey.Bytes));
        return JsonBytes.Of(new JsonObject
        {
            ["created"] = KubeTime.Format(now),
            ["username"] = "kapell",
            ["hostname"] = "",
            ["kdf"] = "scrypt",
            ["N"] = Cost,
            ["r"] = BlockSize,
            ["p"] = 1,
            ["salt"] = Convert.ToBase64String(salt),
            ["data"] = Convert.ToBase64String(user.Seal(JsonBytes.Of(secret))),
        });
    }
}
