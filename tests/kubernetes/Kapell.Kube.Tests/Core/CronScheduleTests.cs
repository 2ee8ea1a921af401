using Kapell.Core.Schedules;
using Xunit;

namespace Kapell.Kube.Tests.Core;

public sealed class CronScheduleTests
{
    [Theory]
    [InlineData("*/15 * * * *", "2026-01-01T00:07:30Z", "2026-01-01T00:15:00Z")]
    [InlineData("0 3 * * *", "2026-01-01T03:00:00Z", "2026-01-02T03:00:00Z")]
    [InlineData("@hourly", "2026-12-31T23:30:00Z", "2027-01-01T00:00:00Z")]
    [InlineData("5 4 * * sun", "2026-01-01T00:00:00Z", "2026-01-04T04:05:00Z")]
    [InlineData("0 0 13 * 5", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")] // either day field may match: Friday the 2nd
    [InlineData("0 0 */2 * 5", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    [InlineData("0 0 29 feb *", "2026-01-01T00:00:00Z", "2028-02-29T00:00:00Z")]
    [InlineData("10-20/5 1,2 * * *", "2026-01-01T01:20:00Z", "2026-01-01T02:10:00Z")]
    [InlineData("0 6 1 6 *", "2026-06-01T06:00:00Z", "2027-06-01T06:00:00Z")]
    [InlineData("1,,2 * * * *", "2026-01-01T00:01:00Z", "2026-01-01T00:02:00Z")]
    [InlineData("@every 90s", "2026-01-01T00:00:00.5Z", "2026-01-01T00:01:30Z")]
    [InlineData("TZ=Asia/Tokyo 0 9 * * *", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    [InlineData("0 0 1 1 *", "0001-01-01T00:00:00Z", "0003-01-01T00:00:00Z")]
    public void The_next_time_follows_cron_rules(string schedule, string after, string expected) =>
        Assert.Equal(DateTimeOffset.Parse(expected), CronSchedule.Parse(schedule).Next(DateTimeOffset.Parse(after), Zone.Utc));

    [Theory]
    [InlineData("0 0 31 2 *", "1970-01-01T00:00:00Z")]
    [InlineData(", * * * *", "1970-01-01T00:00:00Z")]
    [InlineData("* * * * *", "9999-12-31T23:59:59Z")]
    [InlineData("@every 2562047h", "9900-01-01T00:00:00Z")]
    public void A_schedule_that_never_comes_has_no_next_time(string schedule, string after) =>
        Assert.Null(CronSchedule.Parse(schedule).Next(DateTimeOffset.Parse(after), Zone.Utc));

    [Theory]
    // 02:30 does not exist on the day when daylight saving time begins.
    [InlineData("30 2 * * *", "America/New_York", "2026-03-08T06:00:00Z", "2026-03-09T06:30:00Z")]
    [InlineData("30 2 * * *", "America/New_York", "2026-06-01T00:00:00Z", "2026-06-01T06:30:00Z")]
    [InlineData("0 6 * * *", "Europe/Berlin", "2026-06-01T00:00:00Z", "2026-06-01T04:00:00Z")]
    [InlineData("0 0 * * *", "America/Sao_Paulo", "2018-11-03T12:00:00Z", "2018-11-05T02:00:00Z")] // DST skipped 00:00 on the 4th
    [InlineData("0 0 * * *", "Asia/Kolkata", "2026-01-01T00:00:00Z", "2026-01-01T18:30:00Z")]
    public void A_schedule_walks_the_wall_clock_of_its_zone(string schedule, string zone, string after, string expected) =>
        Assert.Equal(DateTimeOffset.Parse(expected), CronSchedule.Parse(schedule).Next(DateTimeOffset.Parse(after), Zone.Find(zone)!));

    [Theory]
    [InlineData("", "empty spec string")]
    [InlineData("* * * *", "expected exactly 5 fields, found 4: [* * * *]")]
    [InlineData("60 * * * *", "end of range (60) above maximum (59): 60")]
    [InlineData("* * 0 * *", "beginning of range (0) below minimum (1): 0")]
    [InlineData("5-1 * * * *", "beginning of range (5) beyond end of range (1): 5-1")]
    [InlineData("1-2-3 * * * *", "too many hyphens: 1-2-3")]
    [InlineData("1/2/3 * * * *", "too many slashes: 1/2/3")]
    [InlineData("*/0 * * * *", "step of range should be a positive number: */0")]
    [InlineData("*/-5 * * * *", "negative number (-5) not allowed: -5")]
    [InlineData("x * * * *", "failed to parse int from x: strconv.Atoi: parsing \"x\": invalid syntax")]
    [InlineData("99999999999999999999 * * * *",
        "failed to parse int from 99999999999999999999: strconv.Atoi: parsing \"99999999999999999999\": value out of range")]
    [InlineData("@often", "unrecognized descriptor: @often")]
    [InlineData("@every soon", "failed to parse duration @every soon: time: invalid duration \"soon\"")]
    [InlineData("TZ=Mars/X * * * * *", "provided bad location Mars/X: unknown time zone Mars/X")]
    [InlineData("TZ=UTC * * * * *", "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")]
    public void A_bad_schedule_is_refused_in_upstreams_words(string schedule, string message) =>
    Assert.Equal(message, CronSchedule.FaultOf(schedule));

    [Fact]
    public void A_step_larger_than_the_range_matches_once() =>
        Assert.Equal(DateTimeOffset.Parse("2026-01-01T01:05:00Z"),
            CronSchedule.Parse("5/9223372036854775807 * * * *").Next(DateTimeOffset.Parse("2026-01-01T00:05:00Z"), Zone.Utc));

    [Theory]
    [InlineData("Europe/Berlin", null)]
    [InlineData("UTC", null)]
    [InlineData("Etc/GMT+5", null)]
    [InlineData("Mars/X", "unknown time zone Mars/X")]
    [InlineData("europe/berlin", "unknown time zone europe/berlin")]
    [InlineData("UTC+3", "unknown time zone UTC+3")]
    [InlineData("../etc/passwd", "unknown time zone ../etc/passwd")]
    [InlineData("local", "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones")]
    [InlineData("", "timeZone must be nil or non-empty string")]
    public void Zone_names_come_from_the_time_zone_database(string name, string? fault) => Assert.Equal(fault, Zone.FaultOf(name));
}
