using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cli.Up;

/// <summary>The flags of <c>kapell up</c> that become its <see cref="BackupSettings"/>.</summary>
internal sealed class BackupFlags(FlagSet flags)
{
    /// <summary>Each backup is a file with the whole store, and each new one reads the heads of all others.</summary>
    private const int BackupsMax = 2000;
    private static readonly TimeSpan EveryMin = TimeSpan.FromMinutes(1), KeepMax = TimeSpan.FromDays(100 * 365);

    private readonly FlagValue<TimeSpan> _every = flags.Duration("backup-every", BackupSettings.Usual.Every,
        "The period of the backups, at least 1m. A claim's annotation kapell.io/backup gives its files a period of their own.");

    private readonly FlagValue<TimeSpan> _keep = flags.Duration("backup-keep", BackupSettings.Usual.Keep,
        "How long backups are kept. The newest four stay longer, and so does the last good copy of a volume.");

    private readonly FlagValue<string> _size = flags.String("backup-size", "",
        "The size above which this server deletes its oldest backups early, such as 200Gi. Default: no limit.");

    private readonly FlagValue<string> _folder = flags.String("backup-dir", "",
        "A folder, best on another disk, in which this server keeps its backups under its own name. Default: DIR/backups.");

    /// <exception cref="FlagException">A flag's value is invalid.</exception>
    public BackupSettings Read(string server)
    {
        if (_every.Value < EveryMin || _keep.Value < _every.Value || _keep.Value > KeepMax)
        {
            throw new FlagException("--backup-every must be at least 1m, and --backup-keep from that period to 100 years");
        }

        if (_keep.Value / _every.Value > BackupsMax)
        {
            throw new FlagException($"--backup-every and --backup-keep would keep more than {BackupsMax} backups. The change log has the "
                + "objects between two backups, and the annotation kapell.io/backup copies a claim more often");
        }

        long bytes = long.MaxValue;
        if (_size.Value.Length > 0)
        {
            bytes = Quantity.TryParse(_size.Value, out Quantity size) && size.Value >= 1 << 20 ? size.Value
                : throw new FlagException($"--backup-size is \"{_size.Value}\", and must be a size of at least 1Mi");
        }

        if (_folder.Value.Length > 0 && !Path.IsPathFullyQualified(_folder.Value))
        {
            throw new FlagException($"--backup-dir is \"{_folder.Value}\", and must be an absolute path");
        }

        string folder = _folder.Value.Length > 0 ? Path.GetFullPath(Path.Combine(_folder.Value, server)) : "";
        return new BackupSettings { Every = _every.Value, Keep = _keep.Value, BytesMax = bytes, Folder = folder };
    }
}
