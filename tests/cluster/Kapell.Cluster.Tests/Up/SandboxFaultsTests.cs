using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class SandboxFaultsTests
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
        Assert.Equal(isDamage, new SandboxFaults([pod]).DamagedSnapshotsIn([]).Contains("one"));
    }

    [Theory]
    [InlineData("failed to find plugin \"bridge\" in path [/usr/lib/cni]", "False", true)]
    [InlineData("failed to find plugin \"bridge\" in path [/usr/lib/cni]", "True", false)]
    [InlineData("netplugin failed with no error message: fork/exec /usr/lib/cni/bridge: exec format error", "False", true)]
    [InlineData("context deadline exceeded", "False", false)]
    public void A_pod_without_a_sandbox_shows_a_broken_plugin(string error, string hasSandbox, bool isBroken)
    {
        JsonObject condition = new() { ["type"] = "PodReadyToStartContainers", ["status"] = hasSandbox };
        KubeObject pod = KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["uid"] = "1" },
            ["spec"] = new JsonObject { ["nodeName"] = "one" },
            ["status"] = new JsonObject { ["phase"] = "Pending", ["conditions"] = new JsonArray(condition) },
        });
        KubeObject failure = KubeObject.From(new JsonObject
        {
            ["involvedObject"] = new JsonObject { ["uid"] = "1" },
            ["message"] = $"failed to setup network for sandbox \"a\": plugin type=\"bridge\" failed (add): {error}",
        });
        Assert.Equal(isBroken, new SandboxFaults([pod]).BrokenPluginsIn([failure]).Any(static broken => broken.Node == "one"));
    }
}
