using System.Runtime.Versioning;
using Kapell.Storage;

namespace Kapell.Node.Traffic;

/// <summary>
/// A log for a process that cannot enter its folder. It opens the file and its predecessor while it still can, and rotates by copying and
/// truncating. A lock on the file orders it with a process that drains.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class CappedLog(string path) : IDisposable
{
    private const long BytesMax = 32 << 20;
    private const int AttemptsMax = 100;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(10);
    private readonly FileStream _file = Open(path), _older = Open(path + ".1");

    /// <exception cref="IOException">The disk is full, or the other process keeps the lock.</exception>
    public void Write(ReadOnlySpan<byte> lines)
    {
        TakeLock();
        try
        {
            if (_file.Length + lines.Length > BytesMax)
            {
                Rotate();
            }

            Append(lines);
        }
        finally
        {
            _file.Unlock(0, 1);
        }
    }

    public void Dispose()
    {
        _file.Dispose();
        _older.Dispose();
    }

    private static FileStream Open(string path) => new(path, new FileStreamOptions
    {
        Mode = FileMode.OpenOrCreate,
        Access = FileAccess.ReadWrite,
        Share = FileShare.ReadWrite,
        BufferSize = 0,
        UnixCreateMode = DurableFile.Private,
    });

    /// <summary>Without room for the copy, the old lines are given up: half a copy would keep the disk full.</summary>
    private void Rotate()
    {
        try
        {
            _older.SetLength(0);
            _file.Position = 0;
            _file.CopyTo(_older);
        }
        catch (IOException)
        {
            _older.SetLength(0);
            throw;
        }
        finally
        {
            _file.SetLength(0);
        }
    }

    private void Append(ReadOnlySpan<byte> lines)
    {
        long end = _file.Seek(0, SeekOrigin.End);
        try
        {
            _file.Write(lines);
        }
        catch (IOException)
        {
            _file.SetLength(end); // A torn line would spoil the next one.
            throw;
        }
    }

    private void TakeLock()
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                _file.Lock(0, 1);
                return;
            }
            catch (IOException) when (attempt < AttemptsMax)
            {
                Thread.Sleep(Pause);
            }
        }
    }
}
