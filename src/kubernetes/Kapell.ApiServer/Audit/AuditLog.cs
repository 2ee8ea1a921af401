using System.Globalization;
using System.IO.Compression;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Audit;

/// <summary>The path and the rotation limits of the audit log (<c>--audit-log-*</c>).</summary>
internal sealed record AuditLogOptions(string Path, int MegabytesMax, int FilesMax, int DaysMax)
{
    public AuditLogForm Form { get; init; } = new();

    /// <summary>The path <c>-</c> means standard output.</summary>
    public bool IsFile => Path != "-";
}

/// <summary>Writes audit events to a file, one per line, and rotates it by size. Requests never wait for the disk.</summary>
internal sealed class AuditLog(AuditLogOptions options, TimeProvider time, ILogger log) : IAuditSink
{
    private const int WaitingMax = 10_000;
    private const string Stamp = "yyyy-MM-dd'T'HH-mm-ss.fff";
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);
    private readonly Channel<JsonObject> _records = Channel.CreateBounded<JsonObject>(
        new BoundedChannelOptions(WaitingMax) { FullMode = BoundedChannelFullMode.Wait, SingleReader = true });

    /// <summary>Queues an event. If the queue is full, the event is dropped and counted as a failure.</summary>
    public ValueTask<bool> WriteAsync(JsonObject record, CancellationToken cancellation)
    {
        if (!_records.Writer.TryWrite(record))
        {
            Failures.Count("audit");
        }

        return ValueTask.FromResult(true);
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        Stream? file = null;
        try
        {
            while (await _records.Reader.WaitToReadAsync(stopping))
            {
                try
                {
                    file ??= options.IsFile ? Open() : Console.OpenStandardOutput();
                    while (_records.Reader.TryRead(out JsonObject? record))
                    {
                        if (AuditLine.Of(record, options.Form) is { } line)
                        {
                            await file.WriteAsync((byte[])[.. line, (byte)'\n'], stopping);
                        }
                        else
                        {
                            Failures.Count("audit");
                        }
                    }

                    await file.FlushAsync(stopping);
                    if (options is { IsFile: true, MegabytesMax: > 0 } && file.Length > (long)options.MegabytesMax << 20)
                    {
                        await file.DisposeAsync();
                        file = null;
                        Rotate();
                    }
                }
                catch (Exception e) when (e is IOException or UnauthorizedAccessException)
                {
                    HttpLog.HookFailed(log, "audit log " + options.Path, e.Message);
                    file?.Dispose();
                    file = null;
                    await time.DelayAsync(Pause, stopping);
                }
            }
        }
        finally
        {
            file?.Dispose();
        }
    }

    private BufferedStream Open()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(options.Path))!);
        return new BufferedStream(UnsyncedFile.Append(options.Path, DurableFile.Private));
    }

    private static void Compress(string path)
    {
        using (FileStream plain = File.OpenRead(path))
        using (FileStream packed = UnsyncedFile.Create(path + ".gz", DurableFile.Private))
        using (GZipStream gzip = new(packed, CompressionLevel.Fastest))
        {
            plain.CopyTo(gzip);
        }

        File.Delete(path);
    }

    /// <summary>Renames the log file with a timestamp, and deletes backups beyond the count and age limits.</summary>
    private void Rotate()
    {
        string folder = Path.GetDirectoryName(Path.GetFullPath(options.Path))!, name = Path.GetFileNameWithoutExtension(options.Path),
            ending = Path.GetExtension(options.Path);
        DateTimeOffset now = time.GetUtcNow();
        string full = Path.Combine(folder, $"{name}-{now.ToString(Stamp, CultureInfo.InvariantCulture)}{ending}");
        UnsyncedFile.Rename(options.Path, full);
        if (options.Form.Compresses)
        {
            Compress(full);
        }

        string[] old = [.. Directory.GetFiles(folder).Where(f => IsBackup(Path.GetFileName(f), name + "-", ending))
            .OrderDescending(StringComparer.Ordinal)];
        foreach (string gone in old.Where((f, i) => (options.FilesMax > 0 && i >= options.FilesMax)
            || (options.DaysMax > 0 && now - File.GetLastWriteTimeUtc(f) > TimeSpan.FromDays(options.DaysMax))))
        {
            File.Delete(gone);
        }
    }

    /// <summary>
    /// True for the name of a rotated log: the prefix, a timestamp, the extension and an optional .gz. Rotation deletes no other files.
    /// </summary>
    private static bool IsBackup(string file, string prefix, string ending)
    {
        ReadOnlySpan<char> rest = file.StartsWith(prefix, StringComparison.Ordinal) ? file.AsSpan(prefix.Length) : [];
        int suffix = rest.EndsWith(ending + ".gz", StringComparison.Ordinal) ? ending.Length + ".gz".Length
            : rest.EndsWith(ending, StringComparison.Ordinal) ? ending.Length : rest.Length;
        return DateTime.TryParseExact(rest[..^suffix], Stamp, CultureInfo.InvariantCulture, DateTimeStyles.None, out _);
    }
}
