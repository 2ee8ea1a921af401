using Kapell.Component;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public class MemoryReleaseTests
{
    private const long Mb = 1 << 20;

    [Fact]
    public void Memory_is_released_when_a_burst_is_over()
    {
        MemoryRelease release = new(TimeProvider.System, static () => 0);
        Assert.False(release.IsDue(allocated: 500 * Mb, resident: 400 * Mb, forgotten: 0));
        Assert.True(release.IsDue(allocated: 510 * Mb, resident: 400 * Mb, forgotten: 0));
        release.Released(200 * Mb);
        Assert.False(release.IsDue(allocated: 520 * Mb, resident: 210 * Mb, forgotten: 0));
        Assert.False(release.IsDue(allocated: 9000 * Mb, resident: 900 * Mb, forgotten: 0));
        Assert.True(release.IsDue(allocated: 9010 * Mb, resident: 900 * Mb, forgotten: 0));
    }

    [Fact]
    public void A_burst_leaves_garbage_although_memory_has_not_grown()
    {
        MemoryRelease release = new(TimeProvider.System, static () => 0);
        release.Released(300 * Mb);
        Assert.False(release.IsDue(allocated: 200 * Mb, resident: 300 * Mb, forgotten: 0));
        Assert.False(release.IsDue(allocated: 210 * Mb, resident: 300 * Mb, forgotten: 0)); // less was allocated than is resident
        Assert.False(release.IsDue(allocated: 400 * Mb, resident: 300 * Mb, forgotten: 0));
        Assert.True(release.IsDue(allocated: 410 * Mb, resident: 300 * Mb, forgotten: 0));
        release.Released(200 * Mb);
        Assert.False(release.IsDue(allocated: 420 * Mb, resident: 200 * Mb, forgotten: 0));
    }

    [Fact]
    public void A_large_server_is_not_paused_for_a_small_gain()
    {
        MemoryRelease release = new(TimeProvider.System, static () => 0);
        release.Released(4000 * Mb);
        Assert.False(release.IsDue(allocated: 0, resident: 4400 * Mb, forgotten: 0));
        Assert.True(release.IsDue(allocated: 0, resident: 4600 * Mb, forgotten: 0));
    }

    [Fact]
    public void Changes_that_were_kept_for_watchers_are_collected_when_they_are_old()
    {
        MemoryRelease release = new(TimeProvider.System, static () => 0);
        release.Released(300 * Mb);
        Assert.False(release.IsDue(allocated: 0, resident: 300 * Mb, forgotten: 20));
        Assert.True(release.IsDue(allocated: 0, resident: 300 * Mb, forgotten: 5000));
    }
}
