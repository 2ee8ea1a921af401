using System.Diagnostics;
using Kapell.Machines;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DaemonTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private Daemon Reader => new("reader", _folder.PathOf("log"))
    {
        PidFile = _folder.PathOf("pid"),
        Signature = _folder.Path,
        HasPipes = true,
    };

    public void Dispose() => _folder.Dispose();

    /// <param name="checks">For each check: answers, silent, suspended (z) or gone.</param>
    /// <param name="steps">For each check: start, kill or wait.</param>
    [Theory]
    [InlineData("aagaa", "..S..")]
    [InlineData("azga", ".KS.")]
    [InlineData("sssasssa", "........")]
    [InlineData("ssssgssssssss", "...KS.......K")]
    [InlineData("gggggggggggggggggggggggggggggggggggggggggggggggg", "SS.S...S.......S...............S...............S")]
    [InlineData("ggggaaaaaaaaaaaaaaaaaaaaaaaaaaaaaagg", "SS.S..............................SS")]
    public void Restarts_back_off_until_the_daemon_is_stable(string checks, string steps)
    {
        RestartPolicy policy = new();
        Assert.Equal(steps, string.Concat(checks.Select(check => ".KS"[(int)policy.Step((DaemonHealth)"aszg".IndexOf(check))])));
    }

    [Fact]
    public async Task Only_a_proven_process_is_adopted_and_stopped()
    {
        using Process process = await StartAsync();
        foreach (Daemon other in (Daemon[])[Reader with { Signature = "/another/folder" }, Reader with { IsOwn = static _ => false }])
        {
            await other.StopAsync(TimeSpan.FromMinutes(1), TimeProvider.System, CancellationToken.None);
            Assert.Null(other.Find());
        }

        Assert.Equal(process.Id, Reader.Find());
        Assert.Equal(process.Id, (Reader with { PidFile = null }).Find());
        Daemon unrecorded = Reader with { PidFile = _folder.PathOf("lost") };
        Assert.Equal((null, process.Id), (unrecorded.Find(), (unrecorded with { MaySearch = static () => true }).Find()));
        await Reader.StopAsync(TimeSpan.FromMinutes(1), TimeProvider.System, CancellationToken.None);
        Assert.False(Signals.IsAlive(process.Id));
        Assert.False(File.Exists(Reader.PidFile));
    }

    [Fact]
    public async Task A_running_daemon_goes_on_in_its_trimmed_log()
    {
        using Process process = await StartAsync();
        File.WriteAllText(Reader.LogFile, new string('x', Daemon.LogBytesMax) + "newest");
        Reader.TrimLog();
        process.StandardInput.Close();
        await process.WaitForExitAsync(TestContext.Current.CancellationToken);
        Assert.Equal("ends\n", File.ReadAllText(Reader.LogFile));
        Assert.EndsWith("xnewest", File.ReadAllText(Reader.LogFile + ".1"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_frozen_daemon_is_killed_although_the_log_is_on_a_full_disk()
    {
        using Process process = await StartAsync();
        await TestProcess.RunAsync("sh", "-c", $"kill -STOP {process.Id}");
        await Wait.UntilAsync(Reader.IsSuspended);
        using FileStream full = new("/dev/full", FileMode.Open, FileAccess.Write, FileShare.ReadWrite, bufferSize: 0);
        StreamWriter log = new(full) { AutoFlush = true };
        DaemonWatch watch = new(Reader, static _ => Task.FromResult(false), static _ => Task.CompletedTask, TimeProvider.System, log);

        await watch.StepAsync(TestContext.Current.CancellationToken);

        await Wait.UntilAsync(() => process.HasExited);
    }

    private async Task<Process> StartAsync()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "daemons need Linux");
        Process process = Reader.Start(["sh", "-c", "echo runs >&4; read -r _ <&3; echo ends", _folder.Path]);
        Assert.Equal("runs", await process.StandardOutput.ReadLineAsync(TestContext.Current.CancellationToken));
        return process;
    }
}
