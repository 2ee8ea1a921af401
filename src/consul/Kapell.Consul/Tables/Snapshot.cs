using System.Formats.Tar;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Consul.Text;

namespace Kapell.Consul.Tables;

/// <summary>
/// The file of <c>consul snapshot save</c>. The archive is Consul's, because its program verifies it; state.bin is ours: a line that names
/// format 1, the index, and each row's key and stored form with their lengths.
/// </summary>
internal static class Snapshot
{
    public const int BytesMax = 1 << 30;
    private const string Format = "kapell consul snapshot 1\n";

    public static byte[] Write(State state)
    {
        using MemoryStream content = new(), file = new();
        using BinaryWriter writer = new(content);
        WriteRows(writer, state, BytesMax);
        byte[] meta = Json.Bytes(new JsonObject
        {
            ["Version"] = 1,
            ["ID"] = $"1-{state.Index}",
            ["Index"] = state.Index,
            ["Term"] = 1,
            ["Size"] = content.Length
        }), rows = content.ToArray();
        using (GZipStream packed = new(file, CompressionLevel.Fastest, leaveOpen: true))
        using (TarWriter archive = new(packed, TarEntryFormat.Ustar))
        {
            foreach ((string name, byte[] bytes) in new[]
                { ("meta.json", meta), ("state.bin", rows),
                    ("SHA256SUMS", Encoding.ASCII.GetBytes(Sum(meta, "meta.json") + Sum(rows, "state.bin"))) })
            {
                archive.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, name) { DataStream = new MemoryStream(bytes) });
            }
        }

        return file.ToArray();
    }

    /// <summary>Writes state.bin.</summary>
    public static void WriteRows(BinaryWriter writer, State state, long bytesMax)
    {
        writer.Write(Encoding.ASCII.GetBytes(Format));
        writer.Write(state.Index);
        Stream target = writer.BaseStream; // The property flushes.
        foreach (Row row in state.Rows)
        {
            byte[] encoded = row.Encoded;
            writer.Write(row.Key);
            writer.Write(encoded.Length);
            writer.Write(encoded);
            if (target.Position > bytesMax)
            {
                throw new ConsulException($"a snapshot holds at most {bytesMax >> 20} MiB; use consul kv export");
            }
        }
    }

    /// <summary>Reads the head of state.bin.</summary>
    /// <exception cref="InvalidDataException">The format is not ours.</exception>
    public static ulong ReadIndex(BinaryReader reader)
    {
        if (Encoding.ASCII.GetString(reader.ReadBytes(Format.Length)) != Format)
        {
            throw new InvalidDataException("Consul or a newer Kapell wrote it; copy a running Consul's data with consul migrate");
        }

        return reader.ReadUInt64();
    }

    /// <summary>Reads state.bin, which fills the rest of a stream.</summary>
    /// <exception cref="InvalidDataException">The rows are damaged, or are not ours.</exception>
    public static State ReadRows(BinaryReader reader)
    {
        ulong index = ReadIndex(reader);
        long end = reader.BaseStream.Length;
        List<Row> all = [];
        while (reader.BaseStream.Position < end)
        {
            (string key, int length) = (reader.ReadString(), reader.ReadInt32());
            all.Add(length >= 16 && length <= end - reader.BaseStream.Position ? new Row(key, reader.ReadBytes(length))
                : throw new InvalidDataException("a row is cut short"));
        }

        return new State(State.Empty.Rows.Union(all), index);
    }

    /// <summary>Verifies the checksums of a snapshot, Kapell's or Consul's, and returns its meta.json.</summary>
    /// <exception cref="InvalidDataException">The file is damaged.</exception>
    public static JsonNode? Inspect(byte[] file)
    {
        Dictionary<string, byte[]> parts = Unpack(file);
        Verified(parts, "state.bin");
        return JsonNode.Parse(Verified(parts, "meta.json"));
    }

    /// <exception cref="ConsulException">The file is damaged, or is not ours.</exception>
    public static State Read(byte[] file)
    {
        try
        {
            using BinaryReader reader = new(new MemoryStream(Verified(Unpack(file), "state.bin")));
            return ReadRows(reader);
        }
        catch (Exception e) when (e is InvalidDataException or IOException or FormatException)
        {
            throw new ConsulException($"failed to read snapshot file: {e.Message}");
        }
    }

    /// <summary>
    /// Returns the state that restoring a snapshot leads to. Every index rises, so all blocking queries return. The agents and data centres
    /// stay the current ones. An agent that only the snapshot knows counts as a client, and fails unless it reports.
    /// </summary>
    public static State Restored(State current, State saved)
    {
        ulong index = Math.Max(current.Index, saved.Index) + 1;
        IEnumerable<Row> rows = saved.Rows.Where(static r => r.Key[0] is not ('m' or 'w' or 'r' or 'i' or 'g'))
            .Concat(current.Rows.Where(static r => r.Key[0] is 'm' or 'w' or 'r'))
            .Select(r => Row.Of(r.Key, r.CreateIndex, index, r.Content.Span));
        Draft draft = new(new State(State.Empty.Rows.Union(rows), index - 1), default);
        draft.Mark(Keys.Floor);
        foreach (Member member in saved.Members().Where(m => current[Keys.Member(m.Name)] is null))
        {
            draft.PutRecord(Keys.Member(member.Name), member with { StorePort = 0, StoreMember = "" });
        }

        return draft.State;
    }

    private static byte[] Verified(Dictionary<string, byte[]> parts, string name)
    {
        if (!parts.TryGetValue(name, out byte[]? part) || !parts.TryGetValue("SHA256SUMS", out byte[]? sums)
            || !Encoding.ASCII.GetString(sums).Contains(Sum(part, name), StringComparison.Ordinal))
        {
            throw new InvalidDataException("its checksum is missing or wrong");
        }

        return part;
    }

    private static string Sum(byte[] bytes, string name) => $"{Convert.ToHexStringLower(SHA256.HashData(bytes))}  {name}\n";

    private static Dictionary<string, byte[]> Unpack(byte[] file)
    {
        using TarReader archive = new(new GZipStream(new MemoryStream(file), CompressionMode.Decompress));
        Dictionary<string, byte[]> parts = [];
        for (int i = 0; i < 3 && archive.GetNextEntry() is { DataStream: { } data } entry; i++)
        {
            parts[entry.Name] = new byte[entry.Length <= BytesMax ? entry.Length : throw new InvalidDataException("it is too large")];
            data.ReadExactly(parts[entry.Name]);
        }

        return parts;
    }
}
