using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DamagedSnapshotsTests
{
    [Theory]
    [InlineData("waiting", "CreateContainerError", "failed to create snapshot: missing parent bucket: not found", true)]
    [InlineData("waiting", "CreateContainerError", "failed to rename: no space left on device", false)]
    [InlineData("waiting", "CreateContainerError", "no users found", false)]
    [InlineData("terminated", "StartError", "failed to mount rootfs component: no such file or directory", true)]
    [InlineData("terminated", "Error", "the application says: invalid database", false)]
    public void A_container_that_cannot_start_shows_the_damage(string state, string reason, string message, bool isDamage)
    {
        JsonObject container = new() { ["state"] = new JsonObject { ["waiting"] = new JsonObject { ["reason"] = "CrashLoopBackOff" } } };
        container[state == "waiting" ? "state" : "lastState"] =
            new JsonObject { [state] = new JsonObject { ["reason"] = reason, ["message"] = message } };
        KubeObject pod = KubeObject.From(new JsonObject
        {
            ["spec"] = new JsonObject { ["nodeName"] = "one" },
            ["status"] = new JsonObject { ["phase"] = "Running", ["containerStatuses"] = new JsonArray(container) },
        });
        Assert.Equal(isDamage, new DamagedSnapshots([pod]).NodesIn([]).Contains("one"));
    }
}
