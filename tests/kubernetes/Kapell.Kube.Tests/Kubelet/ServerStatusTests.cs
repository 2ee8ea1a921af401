using System.Text.Json.Nodes;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class ServerStatusTests
{
    [Fact]
    public void An_older_status_is_corrected_only_if_it_comes_after_the_newer_one()
    {
        KubeObject saved = YamlObject.Of("{metadata: {resourceVersion: '5'}, status: {podIP: 10.1.0.2}}");
        KubeObject patched = YamlObject.Of("{metadata: {resourceVersion: '9'}, status: {podIP: 10.1.0.3}}");
        JsonObject patch = new() { ["podIP"] = "10.1.0.3" };
        ServerStatus status = ServerStatus.Of(patched, patch);

        Assert.False(status.IsOverwrittenBy(saved, () => patch));
        Assert.False(status.IsOverwrittenBy(patched, () => patch));
        Assert.True(status.IsOverwrittenBy(saved, () => patch));
    }
}
