using Kapell.ApiServer.Verbs;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class StalledWatchTests
{
    [Fact]
    public async Task A_watch_past_its_timeout_is_ended_only_once_its_client_stops_reading()
    {
        FakeTimeProvider time = new();
        long sent = 0;
        await using StalledWatch watch = new(TimeSpan.FromMinutes(5), () => sent, time);
        time.Advance(TimeSpan.FromMinutes(5));
        sent++;
        time.Advance(TimeSpan.FromSeconds(30));
        Assert.False(watch.Token.IsCancellationRequested);
        time.Advance(TimeSpan.FromSeconds(30));
        Assert.True(watch.Token.IsCancellationRequested);
    }
}
