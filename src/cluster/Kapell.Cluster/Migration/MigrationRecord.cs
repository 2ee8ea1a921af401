using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Migration;

/// <summary>The step that a migration repeats when it is run again. The names are stored.</summary>
internal enum MigrationStage
{
    /// <summary>Nothing is changed yet.</summary>
    Planning,

    /// <summary>The source's pods are being stopped, and its objects and volumes saved.</summary>
    Saving,

    /// <summary>Everything is saved, so the source may be shut down. The target is untouched.</summary>
    Saved,

    /// <summary>The objects are being created in the target, which runs none of their pods yet.</summary>
    Creating,

    /// <summary>Quotas, policies and webhooks are being created, which would refuse a repetition of the stage before.</summary>
    Guarding,

    /// <summary>Both sides were found equal, and the target's pods may run.</summary>
    Starting,

    Done,

    /// <summary>The target's pods are being stopped for <c>--undo</c>.</summary>
    Withdrawing,

    /// <summary>The target is stopped, and the source's pods may run again.</summary>
    Returning,
}

/// <summary>The durable state of a migration, in the target's data folder.</summary>
internal sealed class MigrationRecord
{
    private readonly string _folder;

    public MigrationRecord(ClusterLayout layout)
    {
        _folder = Path.Combine(layout.DataDir, "migration");
        KeyFile = layout.PkiFile("migration-key");
        JsonObject? json = File.Exists(RecordFile) ? JsonBytes.ParseObject(File.ReadAllBytes(RecordFile)) : null;
        Id = json?.Text("id") ?? Guid.NewGuid().ToString();
        Stage = json is null ? MigrationStage.Planning : Enum.Parse<MigrationStage>(json.Text("stage"));
        Source = json?.Text("source");
        Skipped = [.. json.Texts("skipped")];
        InPlace = [.. json.Texts("inPlace")];
        Existing = [.. json.Texts("existing")];
        Namespaces = [.. json.Texts("namespaces")];
    }

    /// <summary>The value of <see cref="PodFence.Label"/> on what this migration adds to either cluster for its own use.</summary>
    public string Id { get; }

    public MigrationStage Stage { get; private set; }

    /// <summary>The UID of the source's kube-system; null before the first contact.</summary>
    public string? Source { get; set; }

    /// <summary>The values of <c>--skip</c> of all runs.</summary>
    public HashSet<string> Skipped { get; }

    /// <summary>The volumes whose files are not copied.</summary>
    public HashSet<string> InPlace { get; }

    /// <summary>The paths of the objects that the target had before the migration.</summary>
    public HashSet<string> Existing { get; }

    /// <summary>The namespaces that were brought into the target.</summary>
    public HashSet<string> Namespaces { get; }

    public string ObjectsFile => Path.Combine(_folder, "objects.jsonl");

    /// <summary>The key of <see cref="ObjectsFile"/>, which holds Secrets. It lies with the key of the store's Secrets.</summary>
    public string KeyFile { get; }

    private string RecordFile => Path.Combine(_folder, "record.json");

    /// <summary>Excludes a second command on this data folder.</summary>
    public static DirectoryLock Lock(ClusterLayout layout)
    {
        try
        {
            return DirectoryLock.Acquire(Directory.CreateDirectory(Path.Combine(layout.DataDir, "migration")).FullName);
        }
        catch (DirectoryLockedException)
        {
            throw new UpException($"another kapell migrate runs for {layout.DataDir}", "wait for its end, or interrupt it");
        }
    }

    public void Enter(MigrationStage stage)
    {
        static JsonArray List(IEnumerable<string> texts) => [.. texts.Select(static text => (JsonNode)text)];
        Stage = stage;
        DurableFile.Write(RecordFile, JsonBytes.Of(new JsonObject
        {
            ["id"] = Id,
            ["stage"] = stage.ToString(),
            ["source"] = Source,
            ["skipped"] = List(Skipped),
            ["inPlace"] = List(InPlace),
            ["existing"] = List(Existing),
            ["namespaces"] = List(Namespaces),
        }));
    }

    public string EnsureKey()
    {
        if (!File.Exists(KeyFile))
        {
            Directory.CreateDirectory(Path.GetDirectoryName(KeyFile)!);
            DurableFile.WriteText(KeyFile, RecoveryPhrase.New());
        }

        return File.ReadAllText(KeyFile);
    }

    public void DeleteObjects()
    {
        File.Delete(ObjectsFile);
        if (File.Exists(KeyFile))
        {
            File.Delete(KeyFile);
        }
    }

    public void Delete()
    {
        DeleteObjects();
        File.Delete(RecordFile);
    }
}
