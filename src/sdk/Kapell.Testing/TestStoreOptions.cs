using Microsoft.Extensions.Logging;

namespace Kapell.Testing;

/// <summary>The settings of a <see cref="TestStore"/>.</summary>
public sealed record TestStoreOptions
{
    /// <summary>Receives the store's log entries of level Information and above. The store does not dispose the factory.</summary>
    public ILoggerFactory? Logs { get; init; }

    /// <summary>
    /// The folder below which the log is kept after a failed start or <see cref="TestStore.KeepLogs"/>. The default is the variable
    /// <c>KAPELL_TEST_LOGS</c>.
    /// </summary>
    public string LogFolder { get; init; } = KeptLogs.DefaultParent;

    /// <summary>How long a start may take. The default is one minute.</summary>
    public TimeSpan StartTimeout { get; init; } = TimeSpan.FromSeconds(60);
}
