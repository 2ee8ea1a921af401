using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Server;

/// <summary>Copies a container's log to a client, optionally following it across rotations until the container exits.</summary>
/// <param name="root">The trusted root of all logs, which only the kubelet can replace.</param>
[SupportedOSPlatform("linux")]
internal sealed class LogFollower(string root, TimeProvider time)
{
    private const int BufferBytes = 64 * 1024;
    private const int LineBytesMax = 1024 * 1024;
    private static readonly TimeSpan PollEvery = TimeSpan.FromMilliseconds(100);

    /// <param name="path">The file that the container writes to. Rotation gives older ones a suffix.</param>
    /// <param name="isRunning">Whether the container still runs.</param>
    public async Task CopyAsync(string path, LogRequest request, Stream output, Func<CancellationToken, Task<bool>> isRunning,
        CancellationToken cancellation)
    {
        FileStream? file = RegularFile.Open(root, path);
        if (file is null)
        {
            return;
        }

        try
        {
            file.Position = request.TailLines >= 0 ? TailStart(file, request.TailLines) : 0;
            LogLines lines = new(request);
            byte[] buffer = new byte[BufferBytes];
            int held = 0;
            bool ended = false;
            bool isDrained = false;
            while (true)
            {
                int read = await file.ReadAsync(buffer.AsMemory(held), cancellation);
                held += read;
                int used = lines.Take(buffer.AsSpan(0, held), final: false);
                held -= used;
                buffer.AsSpan(used, held).CopyTo(buffer);
                await FlushAsync(lines, output, cancellation);
                if (lines.Full)
                {
                    return;
                }

                if (held == buffer.Length)
                {
                    Array.Resize(ref buffer, Math.Min(buffer.Length * 2, LineBytesMax));
                    if (held == buffer.Length)
                    {
                        return; // The runtime never writes a line this long: the file is not a log.
                    }
                }

                if (read > 0)
                {
                    continue;
                }

                if (request.Follow && Next(file, path) is { } next)
                {
                    if (!isDrained)
                    {
                        // The log was rotated: read the old file once more for its last lines before switching.
                        isDrained = true;
                        continue;
                    }

                    await file.DisposeAsync();
                    file = RegularFile.Open(root, next);
                    (held, isDrained) = (0, false);
                    if (file is null)
                    {
                        return;
                    }

                    continue;
                }

                if (!request.Follow || ended)
                {
                    lines.Take(buffer.AsSpan(0, held), final: true);
                    await FlushAsync(lines, output, cancellation);
                    return;
                }

                // After the container has exited, the loop reads once more, to get what was written since the last read.
                ended = !await isRunning(cancellation);
                await time.DelayAsync(PollEvery, cancellation);
            }
        }
        finally
        {
            await (file?.DisposeAsync() ?? ValueTask.CompletedTask);
        }
    }

    private static async Task FlushAsync(LogLines lines, Stream output, CancellationToken cancellation)
    {
        if (lines.Output.Length > 0)
        {
            await output.WriteAsync(lines.Output.GetBuffer().AsMemory(0, (int)lines.Output.Length), cancellation);
            await output.FlushAsync(cancellation);
            lines.Output.SetLength(0);
        }
    }

    /// <summary>The file offset at which the last <paramref name="lines"/> lines begin.</summary>
    private static long TailStart(FileStream file, long lines)
    {
        long end = file.Length;
        byte[] block = new byte[BufferBytes];
        long seen = 0;
        long at = end;
        while (at > 0)
        {
            int size = (int)Math.Min(block.Length, at);
            at -= size;
            file.Position = at;
            file.ReadExactly(block, 0, size);
            for (int i = size - 1; i >= 0; i--)
            {
                // A newline at the very end of the file does not start another line.
                if (block[i] == '\n' && at + i != end - 1 && ++seen >= lines)
                {
                    return lines == 0 ? end : at + i + 1;
                }
            }
        }

        return lines == 0 ? end : 0;
    }

    /// <summary>
    /// The log file that follows the open one; null if the open file is still the current log. A slow reader can be several rotations
    /// behind.
    /// </summary>
    private static string? Next(FileStream file, string path)
    {
        string name = Path.GetFileName(new FileInfo(FileCalls.PathOf(file.SafeFileHandle)).LinkTarget ?? path);
        if (name == Path.GetFileName(path) || !File.Exists(path))
        {
            return null;
        }

        // Match by prefix: the search pattern "0.log.*" would also match "0.log".
        return Directory.EnumerateFiles(Path.GetDirectoryName(path)!)
            .Where(f => f.StartsWith(path + ".", StringComparison.Ordinal) && !f.EndsWith(".gz", StringComparison.Ordinal)
                && !f.EndsWith(".tmp", StringComparison.Ordinal))
            .Where(f => string.CompareOrdinal(Path.GetFileName(f), name) > 0).Order(StringComparer.Ordinal).FirstOrDefault() ?? path;
    }
}
