using System.Globalization;
using Kapell.Base;
using Kapell.Component.Logging;
using Microsoft.Extensions.Logging;

namespace Kapell.Cli;

/// <summary>Logs of a component that runs alone: one line an entry, on standard error.</summary>
internal sealed class ConsoleLogs(LogLevel level, TimeProvider time) : ILoggerFactory, IConfigurableLogs
{
    private volatile LogSettings _settings = new(level);

    public void Configure(LogSettings settings) => _settings = settings;

    public ILogger CreateLogger(string categoryName) => new Entry(this, categoryName);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException("the console takes no further provider");

    public void Dispose()
    {
    }

    private TimeProvider Time => time;

    private sealed class Entry(ConsoleLogs owner, string category) : ILogger
    {
        private readonly bool _isFramework = category.StartsWith("Microsoft.", StringComparison.Ordinal);

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= (_isFramework ? LogLevel.Warning : owner._settings.Level);

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
            {
                (DateTimeOffset now, LogSettings settings, string message) =
                    (owner.Time.GetUtcNow(), owner._settings, formatter(state, exception));
                string line = settings.IsJson ? JsonLogLine.Of(now, logLevel, category, message, state, exception)
                    : $"{now.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture)} {logLevel.ToString()[0]} {category} "
                        + VisibleText.Entry($"{message}{(exception is null ? "" : "\n" + exception)}");
                try
                {
                    (settings.SplitsStream && logLevel < LogLevel.Warning ? Console.Out : Console.Error).WriteLine(line);
                }
                catch (IOException)
                {
                    // Standard error may be a file on a full disk. The failure cannot be reported anywhere, and must not stop the caller.
                }
            }
        }
    }
}
