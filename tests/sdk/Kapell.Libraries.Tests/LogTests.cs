using System.Collections.Concurrent;
using Kapell.Testing;
using Microsoft.Extensions.Logging;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class LogTests : IDisposable
{
    private readonly DirectoryInfo _kept = Directory.CreateTempSubdirectory("kapell-kept-");

    public void Dispose() => _kept.Delete(recursive: true);

    [Fact]
    public async Task Log_entries_reach_the_logger_and_a_cluster_without_failures_keeps_no_log_files()
    {
        using Categories seen = new();
        using ILoggerFactory logs = LoggerFactory.Create(b => b.AddProvider(seen));
        TestCluster cluster = await TestCluster.StartAsync(new() { ApiServerOnly = true, Logs = logs, LogFolder = _kept.FullName });
        await cluster.DisposeAsync();
        Assert.Equal(["apiserver", "etcd"], seen.Logged.Select(static c => c.Split('.')[0]).Distinct().Order());
        Assert.Empty(_kept.GetFileSystemInfos());
    }

    [Fact]
    public async Task A_failed_wait_keeps_the_logs_and_names_their_folder()
    {
        TestCluster cluster = await TestCluster.StartAsync(new() { ApiServerOnly = true, LogFolder = _kept.FullName });
        TimeoutException failure = await Assert.ThrowsAsync<TimeoutException>(
            () => cluster.UntilAsync(static () => Task.FromResult(0), static _ => false, TimeSpan.Zero));
        await cluster.DisposeAsync();
        DirectoryInfo folder = _kept.GetDirectories().Single();
        Assert.EndsWith(folder.FullName, failure.Message);
        Assert.NotEqual(0, folder.GetFiles("apiserver.log").Single().Length);
    }

    [Fact]
    public async Task A_kept_store_log_is_written_until_shutdown()
    {
        TestStore store = await TestStore.StartAsync(new() { LogFolder = _kept.FullName });
        string log = Path.Combine(store.KeepLogs(), "etcd.log");
        long before = new FileInfo(log).Length;
        await store.DisposeAsync();
        Assert.InRange(before, 1, new FileInfo(log).Length - 1);
    }

    private sealed class Categories : ILoggerProvider
    {
        public ConcurrentBag<string> Logged { get; } = [];

        public ILogger CreateLogger(string categoryName) => new Logger(() => Logged.Add(categoryName));

        public void Dispose() => Logged.Clear();

        private sealed class Logger(Action logged) : ILogger
        {
            public IDisposable? BeginScope<TState>(TState state)
                where TState : notnull => null;

            public bool IsEnabled(LogLevel logLevel) => true;

            public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
                Func<TState, Exception?, string> formatter) => logged();
        }
    }
}
