using System.Security.Cryptography;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Backups;

/// <summary>
/// Ties a history of backups to the data directory that wrote it, by a random mark in both. Cluster and member ids cannot: they follow from
/// the flags. Each start draws a new mark, so an earlier copy of the data directory does not match either.
/// </summary>
/// <param name="backups">The member's backup folder.</param>
internal sealed class HistoryMark(string dataDirectory, string backups)
{
    private readonly string _inData = Path.Combine(dataDirectory, "backup-mark");
    private readonly string _inBackups = Path.Combine(backups, "backup-mark");

    /// <summary>False for the backups of a release that wrote no marks.</summary>
    public bool Exists => File.Exists(_inBackups);

    public bool Matches => Exists && File.Exists(_inData) && File.ReadAllText(_inData) == File.ReadAllText(_inBackups);

    /// <summary>Claims the newest history. A crash between the two writes only begins another history.</summary>
    public void Draw()
    {
        string mark = RandomNumberGenerator.GetHexString(32, lowercase: true) + "\n";
        DurableFile.WriteText(_inData, mark);
        DurableFile.WriteText(_inBackups, mark);
    }
}
