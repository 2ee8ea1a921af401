using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class LogsCommandTests : IDisposable
{
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-logs-").FullName);
    private readonly FakeTimeProvider _time = new();

    public LogsCommandTests()
    {
        Write("etcd", "2026-01-31T12:00:00.000Z I store one\n2026-01-31T12:00:02.000Z E store three\n   at its place\n");
        Write("kubelet", "2026-01-31T12:00:01.000Z I pods two\n");
        Write("containerd", "time=\"2026-01-31T12:00:00Z\" level=info msg=other\n");
    }

    public void Dispose() => Directory.Delete(_layout.DataDir, recursive: true);

    [Fact]
    public async Task The_logs_of_all_components_are_merged_by_time() => Assert.Equal(
        "etcd               2026-01-31T12:00:00.000Z I store one\nkubelet            2026-01-31T12:00:01.000Z I pods two\n" +
        "etcd               2026-01-31T12:00:02.000Z E store three\netcd                  at its place\n", await RunAsync());

    [Fact]
    public async Task The_log_of_one_component_is_shown_unchanged()
    {
        Assert.Equal("time=\"2026-01-31T12:00:00Z\" level=info msg=other\n", await RunAsync("containerd"));
        Assert.Equal("   at its place\n", await RunAsync("etcd", "--tail", "1"));
    }

    [Fact]
    public async Task An_unknown_component_is_refused_with_the_list_of_known_ones() =>
        Assert.Contains("containerd, etcd, kubelet", (await Assert.ThrowsAsync<UpException>(() => RunAsync("store"))).Message,
            StringComparison.Ordinal);

    [Fact]
    public async Task New_lines_are_followed_until_cancellation()
    {
        using CancellationTokenSource stopping = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        using StringWriter output = new() { NewLine = "\n" };
        Task<int> running = LogsCommand.RunAsync(["--data-dir", _layout.DataDir, "kubelet", "--follow"], _time, output, stopping.Token);
        Write("kubelet", "2026-01-31T12:00:03.000Z I pods four\n");
        _time.Advance(TimeSpan.FromSeconds(1));
        await stopping.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        Assert.EndsWith("two\n2026-01-31T12:00:03.000Z I pods four\n", output.ToString(), StringComparison.Ordinal);
    }

    private void Write(string part, string lines)
    {
        Directory.CreateDirectory(_layout.Logs);
        File.AppendAllText(Path.Combine(_layout.Logs, part + ".log"), lines);
    }

    private async Task<string> RunAsync(params string[] args)
    {
        using StringWriter output = new() { NewLine = "\n" };
        await LogsCommand.RunAsync(["--data-dir", _layout.DataDir, .. args], _time, output, TestContext.Current.CancellationToken);
        return output.ToString();
    }
}
