using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>The file with a cluster's <see cref="RecoveryPhrase"/>.</summary>
internal static class BackupPhrase
{
    /// <summary>Returns the phrase, and generates it on first use. All servers share one phrase.</summary>
    /// <exception cref="UpException">The file is damaged. A backup with its content would not open, or would open for anybody.</exception>
    public static string Ensure(ClusterLayout layout)
    {
        string file = layout.PkiFile(ClusterLayout.PhraseName);
        if (SpareKeys.ReadText(file)?.Trim() is not { } text)
        {
            text = RecoveryPhrase.New();
            PrivateFile.Write(file, Encoding.ASCII.GetBytes(text + "\n"));
        }

        if (RecoveryPhrase.Parse(text) is null)
        {
            throw new UpException($"{file} is damaged",
                "write the recovery phrase into it, in capitals without dashes; or remove it for a new one, which opens no older backup");
        }

        return RecoveryPhrase.Show(text);
    }

    /// <summary>True for a server's folder, also after the loss of its store.</summary>
    public static bool IsAvailable(ClusterLayout layout) =>
        Directory.Exists(layout.Etcd) || File.Exists(layout.PkiFile(ClusterLayout.PhraseName));

    /// <summary>Returns the present or former phrase that opens a backup; null if none does.</summary>
    /// <param name="head">See <see cref="SealedFile.HeadOf"/>.</param>
    public static string? Opening(ClusterLayout layout, byte[] head) =>
        Former(layout).Prepend(Ensure(layout)).FirstOrDefault(phrase => SealedFile.Opens(head, phrase));

    /// <summary>Returns the phrases that key rotations have replaced on this server, the latest first.</summary>
    public static string[] Former(ClusterLayout layout)
    {
        string file = layout.PkiFile(ClusterLayout.FormerPhrasesName);
        return File.Exists(file) ? [.. File.ReadLines(file).Select(RecoveryPhrase.Show)] : [];
    }
}
