using System.Buffers;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Cluster.Restic;

/// <summary>Keeps the index files, by which restic finds the blobs, equal to the packs' headers.</summary>
internal sealed class IndexFiles(Repository repository)
{
    /// <summary>A file ends after the pack that brings it to this number of blobs. restic expects files below 8 MiB.</summary>
    private const int BlobsPerFile = 16_000;

    /// <summary>The packs that each file lists; null for a damaged file.</summary>
    private readonly Dictionary<BlobId, BlobId[]?> _files = [];

    /// <summary>Lists exactly these packs. The new files are written before the outdated ones are deleted.</summary>
    public void Update(IEnumerable<BlobId> packs)
    {
        foreach (BlobId file in repository.List(Repository.Indexes).Where(file => !_files.ContainsKey(file)))
        {
            using JsonDocument? index = repository.ReadJson(Repository.Indexes, file);
            _files[file] = index?.RootElement.Items("packs").Select(static pack => BlobId.Parse(pack.Text("id")) ?? default).ToArray();
        }

        HashSet<BlobId> wanted = [.. packs];
        BlobId[] outdated = [.. _files.Where(file => file.Value is null || !wanted.IsSupersetOf(file.Value)).Select(static f => f.Key)];
        wanted.ExceptWith(_files.ExceptBy(outdated, static file => file.Key).SelectMany(static file => file.Value ?? []));
        for (Queue<BlobId> missing = new(wanted); missing.Count > 0;)
        {
            WriteOne(missing);
        }

        foreach (BlobId file in outdated)
        {
            repository.Discard(Repository.Indexes, file);
            _files.Remove(file);
        }
    }

    private void WriteOne(Queue<BlobId> missing)
    {
        ArrayBufferWriter<byte> text = new();
        using Utf8JsonWriter json = new(text);
        List<BlobId> packs = [];
        json.WriteStartObject();
        json.WriteStartArray("packs");
        for (int count = 0; count < BlobsPerFile && missing.TryDequeue(out BlobId pack);)
        {
            List<PackedBlob> blobs = PackHeader.Read(repository, pack);
            json.WriteStartObject();
            json.WriteString("id", $"{pack}");
            json.WriteStartArray("blobs");
            blobs.ForEach(blob => Write(json, blob));
            json.WriteEndArray();
            json.WriteEndObject();
            packs.Add(pack);
            count += blobs.Count;
        }

        json.WriteEndArray();
        json.WriteEndObject();
        json.Flush();
        _files[repository.WriteJson(Repository.Indexes, text.WrittenSpan)] = [.. packs];
    }

    private static void Write(Utf8JsonWriter json, PackedBlob blob)
    {
        json.WriteStartObject();
        json.WriteString("id", $"{blob.Key.Id}");
        json.WriteString("type", blob.Key.IsTree ? "tree" : "data");
        json.WriteNumber("offset", blob.Offset);
        json.WriteNumber("length", blob.Length);
        if (blob.Unpacked > 0)
        {
            json.WriteNumber("uncompressed_length", blob.Unpacked);
        }

        json.WriteEndObject();
    }
}
