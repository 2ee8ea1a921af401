using System.Globalization;
using System.IO.Compression;
using System.Text;

namespace Kapell.Storage.Logs;

/// <summary>
/// An append-only log file with optional rotation: a full <c>etcd.log</c> is renamed to <c>etcd-2026-01-31T12-00-00.000.log</c> (plus
/// <c>.gz</c> when compressed), and old files are deleted. Not thread-safe.
/// </summary>
internal sealed class RotatingFile : TextWriter
{
    private const string Stamp = "yyyy-MM-dd'T'HH-mm-ss.fff";
    private readonly string _path;
    private readonly LogRotation? _rotation;
    private readonly TimeProvider _time;
    private readonly UnixFileMode _mode;
    private FileStream _file;
    private Task _settling = Task.CompletedTask;

    /// <exception cref="IOException">The file cannot be opened.</exception>
    public RotatingFile(string path, LogRotation? rotation, TimeProvider time, UnixFileMode mode = DurableFile.Public)
    {
        _mode = mode;
        _path = Path.GetFullPath(path);
        _rotation = rotation;
        _time = time;
        _file = Open();
    }

    /// <summary>
    /// Receives the error if a file cannot be renamed, compressed or deleted; writing goes on. If it is null, a failed rename throws.
    /// </summary>
    public Action<Exception>? OnRotationFailure { get; init; }

    public override Encoding Encoding => Encoding.UTF8;

    public override void Write(char value) => Write(value.ToString());

    public override void Write(string? value) => Append(Encoding.UTF8.GetBytes(value ?? ""));

    /// <summary>Appends the bytes in one piece: no rotation divides them.</summary>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        if (!_file.CanWrite)
        {
            // The last rotation failed after closing the file.
            _file = Open();
        }

        if (_rotation is { } rotation && _file.CanSeek && _file.Length > 0 && _file.Length + bytes.Length > rotation.BytesMax)
        {
            PutAside(rotation);
        }

        _file.Write(bytes);
    }

    public override void Flush() => _file.Flush();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _file.Dispose();
            _settling.GetAwaiter().GetResult();
        }

        base.Dispose(disposing);
    }

    private FileStream Open() => UnsyncedFile.Append(_path, _mode);

    private string Prefix => Path.GetFileNameWithoutExtension(_path) + "-";

    private void PutAside(LogRotation rotation)
    {
        DateTimeOffset now = rotation.LocalTime ? _time.GetLocalNow() : _time.GetUtcNow();
        string aside = Path.Combine(
            Path.GetDirectoryName(_path)!, Prefix + now.ToString(Stamp, CultureInfo.InvariantCulture) + Path.GetExtension(_path));
        _file.Dispose();
        try
        {
            UnsyncedFile.Rename(_path, rotation.IsNumbered ? _path + ".1" : aside);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException && OnRotationFailure is { } report)
        {
            report(e);
            return;
        }
        finally
        {
            _file = Open();
        }

        if (rotation.IsNumbered)
        {
            return;
        }

        // Compress on another thread: 100 MB take a second, which would block all logging.
        Task before = _settling;
        _settling = Task.Run(async () =>
        {
            await before;
            Settle(rotation, aside, now);
        });
    }

    private void Settle(LogRotation rotation, string aside, DateTimeOffset now)
    {
        try
        {
            if (rotation.Compress)
            {
                using FileDraft packed = new(aside + ".gz", _mode);
                using (FileStream from = File.OpenRead(aside))
                using (GZipStream to = new(packed.Stream, CompressionLevel.Fastest))
                {
                    from.CopyTo(to);
                }

                packed.Commit();
                File.Delete(aside);
            }

            RemoveOld(rotation, now);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Leave the rotated file as it is; the next rotation retries deleting old files.
            OnRotationFailure?.Invoke(e);
        }
    }

    private void RemoveOld(LogRotation rotation, DateTimeOffset now)
    {
        List<(string Path, DateTime Time)> old = [];
        string ending = Path.GetExtension(_path);
        foreach (string path in Directory.EnumerateFiles(Path.GetDirectoryName(_path)!, Prefix + "*"))
        {
            string rest = Path.GetFileName(path)[Prefix.Length..];
            if (rest.Length >= 23 && DateTime.TryParseExact(rest[..23], Stamp, CultureInfo.InvariantCulture, DateTimeStyles.None,
                out DateTime time) && (rest[23..] == ending || rest[23..] == ending + ".gz"))
            {
                old.Add((path, time));
            }
        }

        old.Sort(static (a, b) => b.Time.CompareTo(a.Time));
        for (int i = 0; i < old.Count; i++)
        {
            bool tooMany = rotation.BackupsMax > 0 && i >= rotation.BackupsMax;
            if (tooMany || (rotation.AgeMax > TimeSpan.Zero && old[i].Time < now.DateTime - rotation.AgeMax))
            {
                File.Delete(old[i].Path);
            }
        }
    }
}
