using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class BoundedTimeTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(60, "2026-01-01T00:01:00Z")]
    [InlineData(long.MaxValue, "9999-12-31T23:59:59Z")]
    [InlineData(long.MinValue, "0001-01-01T00:00:00Z")]
    public void A_sum_is_clamped_to_the_range_of_dates(long seconds, string expected) =>
    Assert.Equal(expected, KubeTime.Format(Now.PlusSeconds(seconds)));

    [Fact]
    public void Time_zones_do_not_shift_the_limits()
    {
        DateTimeOffset east = new(9999, 12, 31, 23, 0, 0, TimeSpan.FromHours(14));
        Assert.Equal(DateTimeOffset.MaxValue, east.Plus(TimeSpan.FromDays(1)));
    }
}
