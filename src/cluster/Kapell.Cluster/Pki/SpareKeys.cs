using System.Text;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Pki;

/// <summary>Keeps a <see cref="SpareCopy"/> of the keys that cannot be issued again: the recovery phrase, and that of Secrets.</summary>
internal static class SpareKeys
{
    private static readonly string[] Names = [ClusterPki.EncryptionFile, ClusterLayout.PhraseName];

    /// <summary>Takes each missing or damaged file from its copy.</summary>
    /// <returns>The names of those files.</returns>
    public static List<string> Repair(ClusterLayout layout, bool durable = true)
    {
        List<string> repaired = [];
        foreach (string file in Names.Select(layout.PkiFile))
        {
            if (ReplacementOf(file) is { } intact)
            {
                new SpareCopy(file, durable).Repair(intact);
                repaired.Add(Path.GetFileName(file));
            }
        }

        return repaired;
    }

    /// <summary>Brings the copies up to date. A file that is damaged, or has an owner's mistake, replaces no copy.</summary>
    /// <param name="isStart">See <see cref="SpareCopy.UpdateIfRoom"/>.</param>
    public static void Save(ClusterLayout layout, bool isStart, bool durable = true)
    {
        foreach (string file in Names.Select(layout.PkiFile).Where(File.Exists))
        {
            byte[] present = File.ReadAllBytes(file);
            SpareCopy copy = new(file, durable);
            bool keepsCopy = copy.Read() is { } spare && (present.SequenceEqual(spare) || IsDamaged(file, present, spare));
            if (keepsCopy || !IsValid(file, present))
            {
                continue;
            }

            if (isStart)
            {
                copy.UpdateIfRoom(present);
            }
            else
            {
                copy.Update(present);
            }
        }
    }

    /// <summary>Reads any file of keys or settings, and its copy instead while the file awaits its repair.</summary>
    /// <returns>Null if there is neither.</returns>
    public static string? ReadText(string file)
    {
        if (ReplacementOf(file) is { } intact)
        {
            return Encoding.UTF8.GetString(intact);
        }

        return File.Exists(file) ? File.ReadAllText(file) : null;
    }

    /// <returns>Null if the file needs none, or has no intact copy.</returns>
    private static byte[]? ReplacementOf(string file) =>
        new SpareCopy(file).Read() is { } spare && (!File.Exists(file) || IsDamaged(file, File.ReadAllBytes(file), spare)) ? spare : null;

    private static bool IsDamaged(string file, byte[] present, byte[] spare)
    {
        if (SpareCopy.IsGarbage(present) || (IsPhrase(file) && !IsValid(file, present)))
        {
            return true;
        }

        // Any other edit of so few bytes would make the Secrets unreadable.
        bool hasOwnersSettings = spare.AsSpan().IndexOf("kms:"u8) >= 0;
        return !hasOwnersSettings && SpareCopy.IsNearMiss(present, spare);
    }

    private static bool IsPhrase(string file) => Path.GetFileName(file) == ClusterLayout.PhraseName;

    private static bool IsValid(string file, byte[] content)
    {
        if (IsPhrase(file))
        {
            return RecoveryPhrase.Parse(Encoding.UTF8.GetString(content)) is not null;
        }

        try
        {
            EncryptionRules.Parse(file, content, static _ => new IdentityProvider());
            return true;
        }
        catch (FormatException)
        {
            return false; // The API server reports the mistake.
        }
    }
}
