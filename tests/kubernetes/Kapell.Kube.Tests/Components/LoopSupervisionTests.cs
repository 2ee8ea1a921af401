using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Components;

public sealed class LoopSupervisionTests
{
    [Fact]
    public async Task A_loop_may_finish_but_a_failure_stops_the_others()
    {
        TaskCompletionSource failing = new();
        Task endless = Task.CompletedTask;
        Task all = Supervisor.RunAllAsync([_ => Task.CompletedTask, running => endless = ForEverAsync(running), _ => failing.Task],
            default);
        Assert.False(endless.IsCompleted);
        failing.SetException(new IOException());
        await Assert.ThrowsAsync<IOException>(() => all);
        Assert.True(endless.IsCanceled);
    }

    [Fact]
    public async Task A_cancellation_is_a_failure_unless_the_stop_was_requested()
    {
        CancellationToken cancelled = new(canceled: true);
        await Supervisor.RunAsync([ForEverAsync], cancelled);
        await Assert.ThrowsAsync<TaskCanceledException>(() => Supervisor.RunAsync([ForEverAsync, _ => ForEverAsync(cancelled)], default));
    }

    [Fact]
    public async Task A_loop_is_restarted_until_its_failure_cannot_be_reported()
    {
        int runs = 0;
        Task restarting = Supervisor.RestartAsync(_ => throw new IOException($"{++runs}"),
            _ => runs < 3 ? Task.CompletedTask : Task.FromException(new InvalidOperationException()), default);
        await Assert.ThrowsAsync<InvalidOperationException>(() => restarting);
        Assert.Equal(3, runs);
    }

    private static Task ForEverAsync(CancellationToken running) => new TaskCompletionSource().Task.WaitAsync(running);
}
