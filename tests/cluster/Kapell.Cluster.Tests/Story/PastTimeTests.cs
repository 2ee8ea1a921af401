using Kapell.Base;
using Kapell.Story.Asking;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class PastTimeTests
{
    private static readonly DateTimeOffset Now = new(2026, 12, 24, 15, 0, 0, TimeSpan.Zero);
    private static readonly TimeZoneInfo Seoul = TimeZoneInfo.CreateCustomTimeZone("Seoul", TimeSpan.FromHours(9), "Seoul", "Seoul");

    [Theory]
    [InlineData("10 minutes ago", "2026-12-24T14:50:00Z")]
    [InlineData("10m", "2026-12-24T14:50:00Z")]
    [InlineData("1h30m", "2026-12-24T13:30:00Z")]
    [InlineData("2 days ago", "2026-12-22T15:00:00Z")]
    [InlineData("yesterday", "2026-12-23T15:00:00Z")]
    [InlineData("2026-12-24T14:05:00Z", "2026-12-24T14:05:00Z")]
    [InlineData("2026-12-24 14:05", "2026-12-24T05:05:00Z")] // in Seoul
    [InlineData("00:00", "2026-12-24T15:00:00Z")] // the date in Seoul is already the 25th
    public void Times_are_parsed_in_many_formats(string text, string expected) =>
        Assert.Equal(DateTimeOffset.Parse(expected), PastTime.Parse(text, Now, Seoul));

    [Theory]
    [InlineData("soon")]
    [InlineData("")]
    [InlineData("2027-01-01T00:00:00Z")]
    [InlineData("99999999999 weeks ago")]
    public void Anything_but_a_time_in_the_past_is_refused(string text) =>
        Assert.Throws<FlagException>(() => PastTime.Parse(text, Now, Seoul));
}
