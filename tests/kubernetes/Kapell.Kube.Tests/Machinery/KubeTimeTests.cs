using System.Globalization;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class KubeTimeTests
{
    [Theory]
    [InlineData("2026-02-28T23:59:59Z", "2026-02-28T23:59:59Z", "2026-02-28T23:59:59.000000Z")]
    [InlineData("2026-02-28T23:59:59.999999Z", "2026-02-28T23:59:59Z", "2026-02-28T23:59:59.999999Z")]
    [InlineData("2026-02-28T23:59:59.5-01:00", "2026-03-01T00:59:59Z", "2026-03-01T00:59:59.500000Z")]
    [InlineData("0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "0001-01-01T00:00:00.000000Z")]
    public void A_time_is_written_in_UTC_and_never_rounded_up(string text, string seconds, string microseconds)
    {
        Assert.True(KubeTime.TryParse(text, out DateTimeOffset time));
        Assert.Equal(DateTimeOffset.Parse(text, CultureInfo.InvariantCulture), time);
        Assert.Equal((seconds, microseconds), (KubeTime.Format(time), KubeTime.FormatMicro(time)));
    }

    [Theory]
    [InlineData("2026-02-30T23:59:59Z")]
    [InlineData("2026-02-28T24:00:00Z")]
    [InlineData("2026-02-28T23:59:59.99999xZ")]
    public void Text_of_the_usual_length_is_still_checked(string text) => Assert.False(KubeTime.TryParse(text, out _));
}
