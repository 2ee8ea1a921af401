using System.Text;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Pki;

/// <summary>Keeps a <see cref="SpareCopy"/> of the keys that cannot be issued again: the recovery phrase, and that of Secrets.</summary>
internal static partial class SpareKeys
{
    public const string Repaired = "it was damaged or lost, and comes from its .spare file; to keep an edit, remove that file first";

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

    /// <exception cref="UpException">The key of Secrets has an owner's mistake, or damage that looks like one.</exception>
    public static void RequireValid(ClusterLayout layout)
    {
        string file = layout.PkiFile(ClusterPki.EncryptionFile);
        if (new SpareCopy(file).Read() is not null && FaultOf(file, File.ReadAllBytes(file)) is { } fault)
        {
            throw new UpException(fault, $"correct it; or rm {ShellText.Quote(file)}, and its last valid version comes back");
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

        // A generated key's random name belongs to one secret, so no edit keeps just one of the two.
        (string text, string intact) = (Encoding.UTF8.GetString(present), Encoding.UTF8.GetString(spare));
        bool Has(Group part) => text.Contains(part.Value, StringComparison.Ordinal);
        MatchCollection keys = GeneratedKeys().Matches(intact);
        bool hasHalfAKey = keys.Any(key => Has(key.Groups["name"]) != Has(key.Groups["secret"]));
        bool isCutOff = spare.AsSpan().StartsWith(present) && present.Length < spare.Length
            && (!keys.All(Has) || !IsValid(file, present));

        // Only the settings of a KMS plugin can be edited by a few bytes. Any other such change makes the Secrets unreadable.
        return hasHalfAKey || isCutOff || (!intact.Contains("kms:", StringComparison.Ordinal) && SpareCopy.IsNearMiss(present, spare));
    }

    [GeneratedRegex(@"name: (?<name>key-[0-9a-f]{8}), secret: (?<secret>[^}]+)\}")]
    private static partial Regex GeneratedKeys();

    private static bool IsPhrase(string file) => Path.GetFileName(file) == ClusterLayout.PhraseName;

    private static bool IsValid(string file, byte[] content) =>
        IsPhrase(file) ? RecoveryPhrase.Parse(Encoding.UTF8.GetString(content)) is not null : FaultOf(file, content) is null;

    /// <returns>Null for a valid EncryptionConfiguration.</returns>
    private static string? FaultOf(string file, byte[] content)
    {
        try
        {
            EncryptionRules.Parse(file, content, static _ => new IdentityProvider());
            return null;
        }
        catch (FormatException e)
        {
            return e.Message;
        }
    }
}
