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

/// <summary>Writes audit events to a file, one per line, and rotates it by size.</summary>
internal sealed class AuditLog(AuditLogOptions options, TimeProvider time, ILogger log) : IAuditSink
{
    private const int WaitingMax = 10_000;
    private const int Century = 36_500; // days
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);
    private readonly Channel<JsonObject> _records = Channel.CreateBounded<JsonObject>(
        new BoundedChannelOptions(WaitingMax) { FullMode = BoundedChannelFullMode.Wait, SingleReader = true });

    private readonly Lock _writing = new(); // guards the fields below
    private RotatingFile? _file;
    private bool _isStopped;
    private long? _reportedAt;

    /// <summary>Writes or queues an event. One that the disk or the queue refuses is counted as a failure.</summary>
    public ValueTask<bool> WriteAsync(JsonObject record, CancellationToken cancellation)
    {
        if (!options.Form.IsBatched)
        {
            Write(record);
        }
        else if (!_records.Writer.TryWrite(record))
        {
            Failures.Count("audit");
        }

        return ValueTask.FromResult(true);
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        try
        {
            await foreach (JsonObject record in _records.Reader.ReadAllAsync(stopping))
            {
                if (!Write(record))
                {
                    await time.DelayAsync(Pause, stopping);
                }
            }
        }
        finally
        {
            lock (_writing)
            {
                _isStopped = stopping.IsCancellationRequested;
                Close();
            }
        }
    }

    /// <returns>False if the disk has failed.</returns>
    private bool Write(JsonObject record)
    {
        if (AuditLine.Of(record, options.Form) is not { } line)
        {
            Failures.Count("audit");
            return true;
        }

        lock (_writing)
        {
            try
            {
                Append([.. line, (byte)'\n']);
                return true;
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Failures.Count("audit");
                if (_reportedAt is not { } last || time.GetElapsedTime(last) >= Pause)
                {
                    _reportedAt = time.GetTimestamp();
                    Report(e);
                }

                Close();
                return false;
            }
        }
    }

    private void Append(byte[] line)
    {
        if (!options.IsFile)
        {
            using Stream console = Console.OpenStandardOutput();
            console.Write(line);
            return;
        }

        _file ??= Open();
        _file.Append(line);
        if (_isStopped)
        {
            Close(); // The last requests of a shutdown end after the loop.
        }
    }

    private void Close()
    {
        _file?.Dispose();
        _file = null;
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
