using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Dates that a clock has left which was ahead.</summary>
public sealed class ClockSetBackTests
{
    private static readonly DateTimeOffset Now = new(2027, 1, 10, 12, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(-120, true)]
    [InlineData(-30, false)]
    [InlineData(30, false)]
    [InlineData(86_400, true)]
    public void A_rollout_does_not_wait_for_a_ready_time_far_ahead(int readySinceSeconds, bool isAvailable)
    {
        string since = KubeTime.Format(Now.AddSeconds(readySinceSeconds));
        JsonObject ready = new() { ["type"] = "Ready", ["status"] = "True", ["lastTransitionTime"] = since };
        KubeObject pod = KubeObject.From(new JsonObject { ["status"] = new JsonObject { ["conditions"] = new JsonArray(ready) } });

        Assert.Equal(isAvailable, pod.IsAvailable(minReadySeconds: 60, Now));
    }

    [Fact]
    public void A_rotated_log_sorts_after_the_earlier_ones()
    {
        using TestFolder folder = new();
        string log = folder.PathOf("0.log");
        folder.Write("0.log", "");
        Assert.Equal(log + ".20270110-120000", LogRotation.NextNameOf(log, Now.UtcDateTime));

        folder.Write("0.log.20280101-000000.gz", "");
        Assert.Equal(log + ".20280101-000001", LogRotation.NextNameOf(log, Now.UtcDateTime));
    }
}
