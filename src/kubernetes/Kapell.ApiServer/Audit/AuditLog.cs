using System.Buffers;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Storage;
using Kapell.Storage.Logs;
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
    private const int BatchBytes = 16 << 10;
    private const int Century = 36_500; // days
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
        using Stream? console = options.IsFile ? null : Console.OpenStandardOutput();
        RotatingFile? file = null;
        try
        {
            while (await _records.Reader.WaitToReadAsync(stopping))
            {
                try
                {
                    if (console is not null)
                    {
                        await console.WriteAsync(TakeLines(), stopping);
                        continue;
                    }

                    file ??= Open();
                    file.Append(TakeLines().Span);
                }
                catch (Exception e) when (e is IOException or UnauthorizedAccessException)
                {
                    Report(e);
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

    private ReadOnlyMemory<byte> TakeLines()
    {
        ArrayBufferWriter<byte> lines = new();
        while (lines.WrittenCount < BatchBytes && _records.Reader.TryRead(out JsonObject? record))
        {
            if (AuditLine.Of(record, options.Form) is not { } line)
            {
                Failures.Count("audit");
                continue;
            }

            lines.Write(line);
            lines.Write("\n"u8);
        }

        return lines.WrittenMemory;
    }

    private RotatingFile Open()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(options.Path))!);
        TimeSpan ageMax = TimeSpan.FromDays(Math.Min(options.DaysMax, Century));
        LogRotation rotation = new((long)options.MegabytesMax << 20, ageMax, options.FilesMax, LocalTime: false, options.Form.Compresses);
        return new RotatingFile(options.Path, options.MegabytesMax > 0 ? rotation : null, time, DurableFile.Private)
        {
            OnRotationFailure = Report,
        };
    }

    private void Report(Exception e) => HttpLog.HookFailed(log, "audit log " + options.Path, e.Message);
}
