using System.Collections.Concurrent;
using System.Globalization;
using Kapell.Base;
using Kapell.Storage.Logs;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// The log file of one component: one line per entry, rotated at 32 MiB with one old file kept. The calling thread writes, under a lock. A
/// failed write, such as on a full disk, does not throw: it is counted, and a later line reports how many were lost.
/// </summary>
/// <param name="copies">Also receives each entry, in a category that begins with the file's name: <c>scheduler.CATEGORY</c>.</param>
internal sealed class FileLogs(string path, LogLevel level, TimeProvider time, ILoggerFactory? copies = null) : ILoggerFactory
{
    private const long BytesMax = 32 << 20;
    private readonly ConcurrentDictionary<string, ILogger> _loggers = new(StringComparer.Ordinal);
    private readonly Lock _gate = new(); // guards all below
    private RotatingFile? _file;
    private bool _broken; // The last line may have reached the file only in part.
    private long _lost;
    private string _lostBecause = "";

    public ILogger CreateLogger(string categoryName) => _loggers.GetOrAdd(categoryName,
        name => new Entry(this, name, copies?.CreateLogger($"{Path.GetFileNameWithoutExtension(path)}.{name}")));

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException("a log file takes no further provider");

    public void Dispose()
    {
        lock (_gate)
        {
            _file?.Dispose();
            _file = null;
        }
    }

    private void Write(string line)
    {
        lock (_gate)
        {
            try
            {
                string before = _lost == 0 ? ""
                    : $"{(_broken ? "\n" : "")}{Stamp()} W log {CountedNoun.Of(_lost, "line")} {CountedNoun.Form(_lost, "is", "are")} "
                        + $"missing here: {_lostBecause}\n";
                _file ??= new RotatingFile(path, LogRotation.KeepingOne(BytesMax), time);
                _file.Write(before + line + "\n");
                (_lost, _broken) = (0, false);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                _lost++;
                _lostBecause = e.Message;
                _broken = true;
            }
        }
    }

    private string Stamp() => time.GetUtcNow().ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    private sealed class Entry(FileLogs owner, string category, ILogger? copy) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) =>
            logLevel >= (category.StartsWith("Microsoft.", StringComparison.Ordinal)
                || category.StartsWith("System.", StringComparison.Ordinal) ? LogLevel.Warning : owner.Level);

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
            {
                string text = exception is null ? "" : "\n" + exception;
                owner.Write($"{owner.Stamp()} {Letter(logLevel)} {category} {VisibleText.Entry(formatter(state, exception) + text)}");
                copy?.Log(logLevel, eventId, state, exception, formatter);
            }
        }

        private static char Letter(LogLevel level) => level switch
        {
            LogLevel.Trace or LogLevel.Debug => 'D',
            LogLevel.Information => 'I',
            LogLevel.Warning => 'W',
            _ => 'E',
        };
    }

    private LogLevel Level => level;
}
