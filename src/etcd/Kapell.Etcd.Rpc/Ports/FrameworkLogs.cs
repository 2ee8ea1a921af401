using Kapell.Transport.Tls;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Rpc.Ports;

/// <summary>Limits ASP.NET Core's loggers to warnings and above; otherwise every request would be logged.</summary>
internal sealed class FrameworkLogs(ILoggerFactory logs) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName)
    {
        if (categoryName == TlsFailure.FrameworkCategory)
        {
            return TlsFailure.Logger;
        }

        ILogger logger = logs.CreateLogger(categoryName);
        if (categoryName == "Microsoft.AspNetCore.Server.Kestrel")
        {
            // Kestrel warns that HTTP/2 needs TLS, which does not apply here: see Http2Port.
            return new AtLeast(logger, LogLevel.Error);
        }

        if (categoryName == "Microsoft.Extensions.Hosting.Internal.Host")
        {
            // A startup error is also thrown, and the caller reports it in one line. The host would log a whole stack trace.
            return new AtLeast(logger, LogLevel.Critical);
        }

        bool framework = categoryName.StartsWith("Microsoft.", StringComparison.Ordinal)
            || categoryName.StartsWith("Grpc.", StringComparison.Ordinal);
        return framework ? new AtLeast(logger, LogLevel.Warning) : logger;
    }

    public void AddProvider(ILoggerProvider provider) => logs.AddProvider(provider);

    /// <summary>Does nothing, because the process owns the wrapped factory.</summary>
    public void Dispose()
    {
    }

    private sealed class AtLeast(ILogger logger, LogLevel least) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => logger.BeginScope(state);

        public bool IsEnabled(LogLevel logLevel) => logLevel >= least && logger.IsEnabled(logLevel);

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
            {
                logger.Log(logLevel, eventId, state, exception, formatter);
            }
        }
    }
}
