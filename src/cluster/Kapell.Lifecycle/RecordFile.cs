using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Kapell.Storage;

namespace Kapell.Lifecycle;

/// <summary>
/// Keeps the <see cref="MachineRecord"/> in <c>conf/machine.json</c>. Older programs keep a part of it in five files beside that. Those are
/// read when such a program ran last, and written as copies so that an upgrade can roll back.
/// </summary>
/// <param name="folder">The folder <c>conf</c> of the data folder.</param>
internal sealed class RecordFile(IDisk disk, string folder)
{
    public const string Name = "machine.json", EpochName = "epoch", ServersName = "store-members";
    private const string FormerName = "store-members-former", SeedName = "store-seed", MarksName = "starts";

    /// <exception cref="InvalidDataException">The record is damaged.</exception>
    public MachineRecord Read()
    {
        // Every program draws a start mark when it starts, and this one saves the record before the copies.
        string[] marks = (TextOf(MarksName) ?? "").Split('\n', StringSplitOptions.RemoveEmptyEntries);
        MachineRecord? record = TextOf(Name) is { } json ? Parse(json) : null;
        if (record is not null && (marks.Length == 0 || record.Marks.Contains(marks[0])))
        {
            return record;
        }

        return new MachineRecord
        {
            Epoch = ClusterEpoch.Parse(TextOf(EpochName)),
            Seed = TextOf(SeedName)?.Trim(),
            Servers = KnownServer.Parse(TextOf(ServersName)),
            Former = KnownServer.Parse(TextOf(FormerName)),
            Marks = marks,
            MarksAfter = marks.Length > 0 ? 1 : 0,
            HasRun = marks.Length > 0,
            TriedUpgrade = record?.TriedUpgrade ?? "", // the older program may have been the one on trial
        };
    }

    /// <summary>Replaces the record atomically and durably. The caller holds the data folder's lock.</summary>
    public void Write(MachineRecord record)
    {
        Replace(Name, JsonSerializer.Serialize(record, RecordJson.Default.MachineRecord) + "\n");
        disk.SyncDirectory(folder);
        Replace(EpochName, record.Epoch == ClusterEpoch.First ? "" : record.Epoch + "\n");
        Replace(ServersName, KnownServer.Format(record.Servers));
        Replace(FormerName, KnownServer.Format(record.Former));
        Replace(SeedName, record.Seed is null ? "" : record.Seed + "\n");
        Replace(MarksName, string.Concat(record.Marks.Select(static mark => mark + "\n")));
        disk.SyncDirectory(folder);
    }

    private MachineRecord Parse(string json)
    {
        try
        {
            MachineRecord? record = JsonSerializer.Deserialize(json, RecordJson.Default.MachineRecord);
            return record is { Epoch: not null, Servers: not null, Former: not null, Marks: not null, TriedUpgrade: not null } ? record
                : throw new JsonException("a field is missing");
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"{Path.Combine(folder, Name)} is damaged: {e.Message}\n  next: remove it; the next start "
                + "rebuilds it from the files beside it", e);
        }
    }

    private string? TextOf(string name)
    {
        try
        {
            using IDiskFile file = disk.Open(Path.Combine(folder, name), DiskOpen.Read);
            byte[] content = new byte[file.Length];
            return Encoding.UTF8.GetString(content, 0, file.Read(0, content));
        }
        catch (IOException e) when (e.GetBaseException() is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    /// <param name="text">Empty deletes the file.</param>
    private void Replace(string name, string text)
    {
        string path = Path.Combine(folder, name), draft = path + ".draft";
        if (text == (TextOf(name) ?? ""))
        {
            return;
        }

        if (text.Length == 0)
        {
            disk.Delete(path);
            return;
        }

        using (IDiskFile file = disk.Open(draft, DiskOpen.Create))
        {
            file.Write(0, Encoding.UTF8.GetBytes(text));
            file.Flush();
        }

        disk.Rename(draft, path);
    }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, UseStringEnumConverter = true, WriteIndented = true)]
[JsonSerializable(typeof(MachineRecord))]
internal sealed partial class RecordJson : JsonSerializerContext;
