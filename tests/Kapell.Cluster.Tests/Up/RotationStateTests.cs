using Kapell.Cluster.Keys;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class RotationStateTests
{
    private static readonly RotationState Exchange =
        new("e1", new Dictionary<string, KeyStep> { ["one"] = KeyStep.Use }, DateTimeOffset.UnixEpoch, KeyStep.Trust);

    [Fact]
    public void A_key_exchange_survives_a_round_trip_through_the_store()
    {
        RotationState read = RotationState.Parse(Exchange.ToString());
        Assert.Equal(Exchange.ToString(), read.ToString());
        Assert.Equal((KeyStep.Use, DateTimeOffset.UnixEpoch, KeyStep.Trust), (read.Steps["one"], read.UsedSince, read.Told));
    }

    [Fact]
    public void A_server_that_is_removed_after_the_keys_were_made_needs_another_exchange()
    {
        RotationState afterRemoval = RotationState.Parse((Exchange with { DueRevision = 7 }).ToString());
        Assert.False(Exchange.IsOutdatedBy(null));
        Assert.True(Exchange.IsOutdatedBy(new StoreNote("two", 7)));
        Assert.False(afterRemoval.IsOutdatedBy(new StoreNote("two", 7)));
        Assert.True(afterRemoval.IsOutdatedBy(new StoreNote("three", 9)));
    }

    [Theory]
    [InlineData("e1 Trust", KeyStep.Trust, true)]
    [InlineData("e1 Use", KeyStep.Trust, true)] // the command was called again
    [InlineData("e1 Trust", KeyStep.Use, false)]
    [InlineData("e0 Retire", KeyStep.Trust, false)]
    [InlineData("e1", KeyStep.Trust, false)]
    [InlineData("", KeyStep.Trust, false)]
    [InlineData(null, KeyStep.Trust, false)]
    internal void A_step_is_taken_once_it_or_a_later_one_is_marked(string? mark, KeyStep step, bool isTaken) =>
        Assert.Equal(isTaken, Exchange.HasTaken(mark, step));
}
