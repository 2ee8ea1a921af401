namespace Kapell.Storage.Logs;

/// <summary>When a log file is rotated, and how many rotated files are kept.</summary>
/// <param name="BytesMax">The size at which a file is rotated.</param>
/// <param name="AgeMax">The age at which rotated files are deleted; zero for no limit.</param>
/// <param name="BackupsMax">The number of rotated files to keep; zero for no limit.</param>
/// <param name="LocalTime">True to use local time instead of UTC in file names.</param>
/// <param name="Compress">True to gzip rotated files.</param>
internal sealed record LogRotation(long BytesMax, TimeSpan AgeMax, int BackupsMax, bool LocalTime, bool Compress)
{
    /// <summary>True if the only rotated file is NAME.1, false if rotated files have the time in their names.</summary>
    public bool IsNumbered { get; private init; }

    public static LogRotation KeepingOne(long bytesMax) =>
        new(bytesMax, TimeSpan.Zero, BackupsMax: 1, LocalTime: false, Compress: false) { IsNumbered = true };
}
