using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>Drops the entries below a level.</summary>
internal sealed class LevelledLogs(ILoggerFactory logs, LogLevel level) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName) => new Logger(logs.CreateLogger(categoryName), level);

    public void AddProvider(ILoggerProvider provider) => logs.AddProvider(provider);

    public void Dispose()
    {
    }

    private sealed class Logger(ILogger log, LogLevel least) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => log.BeginScope(state);

        public bool IsEnabled(LogLevel level) => level >= least && log.IsEnabled(level);

        public void Log<TState>(LogLevel level, EventId id, TState state, Exception? exception, Func<TState, Exception?, string> format)
        {
            if (level >= least)
            {
                log.Log(level, id, state, exception, format);
            }
        }
    }
}
