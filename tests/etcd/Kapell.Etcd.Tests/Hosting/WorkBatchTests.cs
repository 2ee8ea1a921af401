using Kapell.Transport;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

public sealed class WorkBatchTests
{
    [Fact]
    public void Turns_run_before_flushes_and_duplicates_run_once()
    {
        List<string> done = [];
        Work turn = new(() => done.Add("turn"));
        Work flush = new(() => done.Add("flush"));
        Assert.True(WorkBatch.TryBegin());
        Assert.True(WorkBatch.TakesFlush(flush));
        Assert.True(WorkBatch.TakesTurn(turn));
        Assert.True(WorkBatch.TakesTurn(turn));
        Assert.Empty(done);
        WorkBatch.End();
        Assert.Equal(["turn", "flush"], done);
    }

    [Fact]
    public void Work_queued_by_running_work_completes_in_the_same_batch()
    {
        List<string> done = [];
        Work flush = new(() => done.Add("flush"));
        Work second = new(() => done.Add("second turn"));
        Work first = new(() =>
        {
            done.Add("first turn");
            WorkBatch.TakesFlush(flush);
            WorkBatch.TakesTurn(second);
        });
        Assert.True(WorkBatch.TryBegin());
        WorkBatch.TakesTurn(first);
        WorkBatch.End();
        Assert.Equal(["first turn", "second turn", "flush"], done);
    }

    [Fact]
    public void Batches_do_not_nest()
    {
        Assert.True(WorkBatch.TryBegin());
        Assert.False(WorkBatch.TryBegin());
        WorkBatch.End();
        Assert.True(WorkBatch.TryBegin());
        WorkBatch.End();
    }

    [Fact]
    public void Without_a_batch_no_work_is_deferred()
    {
        Work work = new(static () => Assert.Fail("nobody may run this"));
        Assert.False(WorkBatch.TakesTurn(work));
        Assert.False(WorkBatch.TakesFlush(work));
    }

    private sealed class Work(Action run) : IDeferred
    {
        public void Run() => run();
    }
}
