using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>Renames the store folders as a saved record demands. The record is the point of no return; any later start finishes.</summary>
internal static class StoreSwap
{
    private const string OnOwnDisk = Facts.StoreFolder + "/";

    /// <summary>A name for the former store that no folder has.</summary>
    public static string AsideName(Facts facts, string? wanted = null) => FreeName(facts, "", wanted);

    /// <summary>The same for a server that joins again. A store with a disk of its own stays there, and so does the new one.</summary>
    public static string AsideNameForJoin(Facts facts, string? wanted) =>
        FreeName(facts, facts.StorePlace == StorePlace.Folder ? "" : OnOwnDisk, Path.GetFileName(wanted));

    /// <returns>Null if no rename is pending.</returns>
    public static Step? Next(Facts facts)
    {
        if (facts.Record.Pending is not { Kind: PendingKind.SetAside or PendingKind.Swap } pending)
        {
            return null;
        }

        bool hasNext = pending.Kind == PendingKind.Swap && facts.Folders.Contains(Facts.NextStoreFolder);
        if (pending.Kind == PendingKind.SetAside && facts.StorePlace != StorePlace.Folder)
        {
            if (facts.Folders.Contains(Facts.MemberFolder))
            {
                return SetAside(facts, Facts.MemberFolder, AsideNameForJoin(facts, pending.Aside));
            }
        }
        else if (facts.HasStore && (hasNext || pending.Kind == PendingKind.SetAside))
        {
            return SetAside(facts, Facts.StoreFolder, AsideName(facts, Path.GetFileName(pending.Aside)));
        }

        return hasNext ? new RenameStore(Facts.NextStoreFolder, Facts.StoreFolder) : new SaveRecord(facts.Record with { Pending = null });
    }

    private static RenameStore SetAside(Facts facts, string folder, string aside) =>
        new(folder, aside) { Says = $"this server's former store is in {facts.PathOf(aside)}" };

    private static string FreeName(Facts facts, string parent, string? wanted)
    {
        string dated = string.Create(CultureInfo.InvariantCulture, $"{Facts.StoreFolder}.{facts.Now.UtcDateTime:yyyyMMdd'T'HHmmss}");
        string[] names = [wanted ?? dated, dated, $"{dated}.{facts.Random}"];
        return names.Select(name => parent + name).First(path => !facts.Folders.Contains(path));
    }
}
