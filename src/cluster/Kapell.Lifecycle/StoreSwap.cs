using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>Renames the store folders as a saved record demands. The record is the point of no return; any later start finishes.</summary>
internal static class StoreSwap
{
    /// <summary>A name for the former store that no folder has.</summary>
    public static string AsideName(Facts facts, string? wanted = null)
    {
        string dated = string.Create(CultureInfo.InvariantCulture, $"{Facts.StoreFolder}.{facts.Now.UtcDateTime:yyyyMMdd'T'HHmmss}");
        return ((string[])[wanted ?? dated, dated, $"{dated}.{facts.Random}"]).First(name => !facts.Folders.Contains(name));
    }

    /// <returns>Null if no rename is pending.</returns>
    public static Step? Next(Facts facts)
    {
        if (facts.Record.Pending is not { Kind: PendingKind.SetAside or PendingKind.Swap } pending)
        {
            return null;
        }

        bool hasNext = pending.Kind == PendingKind.Swap && facts.Folders.Contains(Facts.NextStoreFolder);
        if (facts.HasStore && (hasNext || pending.Kind == PendingKind.SetAside))
        {
            string aside = AsideName(facts, pending.Aside);
            return new RenameStore(Facts.StoreFolder, aside) { Says = $"this server's former store is in {facts.PathOf(aside)}" };
        }

        return hasNext ? new RenameStore(Facts.NextStoreFolder, Facts.StoreFolder) : new SaveRecord(facts.Record with { Pending = null });
    }
}
