using Kapell.Etcd.Replica.Host;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

public sealed class CheckpointSchedulerTests
{
    private const long Mega = 1 << 20;

    [Theory]
    [InlineData(0, 64)]
    [InlineData(100, 64)]
    [InlineData(200, 100)]
    [InlineData(256, 128)]
    [InlineData(1000, 128)]
    [InlineData(1024, 128)]
    [InlineData(2048, 128)]
    [InlineData(4096, 256)]
    public void The_checkpoint_interval_grows_with_the_size_of_the_store(long live, long between) =>
        Assert.Equal(between * Mega, CheckpointScheduler.BytesBetween(live * Mega));
}
