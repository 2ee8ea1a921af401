using Microsoft.Extensions.Logging;

namespace Kapell.Aspire.Hosting;

/// <summary>Writes the entries of all components to a resource's console log, each prefixed with its category.</summary>
internal sealed class ResourceLogs(ILogger console) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName) => new Prefixed(console, categoryName);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException("a resource's log takes no further provider");

    public void Dispose()
    {
        // Aspire owns the console log.
    }

    private sealed class Prefixed(ILogger console, string category) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => console.IsEnabled(logLevel);

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) =>
            console.Log(logLevel, eventId, state, exception, (s, e) => $"{category}: {formatter(s, e)}");
    }
}
