using Kapell.Machines;
using Kapell.Node.Named;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class WorkerWatchTests
{
    [Fact]
    public async Task A_worker_that_cannot_start_is_tried_less_often_and_stays_a_fault_until_it_runs()
    {
        const int Checks = 20;
        int starts = 0;
        bool canStart = false;
        WorkerWatch watch = new(() => starts == 0 ? DaemonHealth.Gone : DaemonHealth.Answers, static () => Assert.Fail("killed"), _ =>
        {
            starts++;
            return canStart ? Task.CompletedTask : Task.FromException(new IOException("no room"));
        });
        Task StepAsync() => watch.StepAsync(TestContext.Current.CancellationToken);

        for (int check = 0; check < Checks; check++)
        {
            await Assert.ThrowsAsync<IOException>(StepAsync);
        }

        Assert.Equal(5, starts);
        canStart = true;
        Exception? last = null;
        for (int check = 0; check < Checks; check++)
        {
            last = await Record.ExceptionAsync(StepAsync);
        }

        Assert.Equal((6, null), (starts, last));
    }
}
