using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class FileLogsTests
{
    /// <summary>Writes to /dev/full always fail. An exception from logging would stop its caller, such as a pod worker.</summary>
    [Fact]
    public void A_full_disk_does_not_make_logging_throw()
    {
        using FileLogs logs = new("/dev/full", LogLevel.Information, new FakeTimeProvider());
        logs.CreateLogger("kubelet").Log(LogLevel.Warning, "lost");
    }

    [Fact]
    public void Once_there_is_space_the_log_reports_the_lost_lines_and_the_cause()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-logs-");
        string path = Path.Combine(folder.FullName, "kubelet.log");
        Directory.CreateDirectory(path); // A directory cannot be written as a file either, and the test can remove it.
        using FileLogs logs = new(path, LogLevel.Information, new FakeTimeProvider());
        ILogger log = logs.CreateLogger("kubelet");
        log.Log(LogLevel.Warning, "first");
        log.Log(LogLevel.Warning, "second");
        Directory.Delete(path);
        log.Log(LogLevel.Warning, "third");
        string[] lines = File.ReadAllLines(path);
        Assert.Contains(lines, l => l.Contains("2 lines are missing here: Access to the path", StringComparison.Ordinal));
        Assert.EndsWith("third", lines[^1], StringComparison.Ordinal);
        folder.Delete(recursive: true);
    }
}
