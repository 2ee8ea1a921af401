using Kapell.Controllers.ReplicaSets;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class AvailabilityTests
{
    [Fact]
    public void A_sync_within_minReadySeconds_waits_only_for_their_rest()
    {
        static KubeObject ReadySince(string time) => Doc.Of($$"""
            {"status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T{{time}}Z"}]} }
            """);
        KubeObject[] pods = [ReadySince("00:00:00"), ReadySince("01:00:00"), ReadySince("01:04:00")];
        Assert.Equal(11, ReplicaSetController.UntilAvailable(pods, 300, DateTimeOffset.Parse("2026-01-01T01:04:50Z")).TotalSeconds);
    }
}
