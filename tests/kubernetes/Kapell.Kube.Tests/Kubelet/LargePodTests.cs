using Kapell.Core.Pods;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>The limits on what one pod costs its node.</summary>
public sealed class LargePodTests
{
    [Theory]
    [InlineData("containers", 500, null)]
    [InlineData("initContainers", 501, "PodTooLarge")]
    [InlineData("volumes", 2000, null)]
    [InlineData("volumes", 2001, "PodTooLarge")]
    public void A_pod_with_too_long_a_list_is_rejected(string list, int length, string? reason) =>
        Assert.Equal(reason, PodAdmission.RefuseForSize(new Pod(YamlObject.Of($"spec: {{{list}: [{Times(length, "{}")}]}}")))?.Reason);

    [Fact]
    public void The_words_of_a_probe_are_limited_together()
    {
        KubeObject probe = YamlObject.Of($"{{env: [{{name: A, value: {new string('a', 100_000)}}}], command: [{Times(100, "$(A)")}]}}");
        ContainerSpec spec = new(probe.Root, ContainerKind.Regular);
        Assert.Throws<StartException>(() => Handlers.CommandOf(HandlerUse.Probe, probe.Root, spec));
    }

    [Fact]
    public void The_files_of_all_volumes_are_limited_together()
    {
        PodPayload payload = new(new SourceData(new NoObjects(), "a"));
        PayloadFile mebibyte = new(new byte[1 << 20], UnixFileMode.UserRead);
        for (int i = 0; i < 127; i++)
        {
            payload.BeginVolume();
            payload.Add("a", mebibyte);
        }

        Assert.Throws<VolumeException>(() => payload.Add("b", mebibyte));
    }

    [Fact]
    public void An_annotation_does_not_make_a_pod_of_the_API_critical() => Assert.False(
        new Pod(YamlObject.Of("metadata: {annotations: {kubernetes.io/config.source: file}}")) { IsFromApi = true }.IsCritical);

    [Fact]
    public void Long_lists_of_host_ports_conflict_as_their_items_do()
    {
        HostPort[] padding = [.. Enumerable.Range(100, 20).Select(static port => new HostPort("0.0.0.0", "TCP", port))];
        HostPort[] ports = [new("0.0.0.0", "TCP", 1), new("10.0.0.1", "TCP", 1), new("10.0.0.2", "TCP", 1), new("0.0.0.0", "UDP", 1)];
        Assert.All(ports, a => Assert.All(ports, b => Assert.Equal(a.ConflictsWith(b), HostPort.AnyConflict([.. padding, a], [b]))));
    }

    private static string Times(int count, string item) => string.Join(", ", Enumerable.Repeat(item, count));
}
