using System.Runtime.Versioning;
using System.Text;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Server;
using Xunit;
using static Kapell.Kube.Tests.Kubelet.PodFixtures;

namespace Kapell.Kube.Tests.Kubelet;

[SupportedOSPlatform("linux")]
public sealed class ContainerLogsTests
{
    [Theory]
    [InlineData("05.123456789Z", "05.123456789Z")]
    [InlineData("05.1234Z", "05.123400000Z")]
    [InlineData("05Z", "05.000000000Z")]
    [InlineData("05.5+09:00", "05.500000000+09:00")]
    public void Timestamps_have_nine_decimals(string logged, string shown)
    {
        LogLines lines = new(new LogRequest { Timestamps = true });
        lines.Take(Encoding.ASCII.GetBytes($"2026-01-02T03:04:{logged} stdout F text\n"), final: true);
        Assert.Equal($"2026-01-02T03:04:{shown} text\n", Encoding.ASCII.GetString(lines.Output.ToArray()));
    }

    [Fact]
    public void A_restarting_container_has_its_former_log_until_the_next_instance_starts()
    {
        ContainerInfo crashed = Exited("a", 1), created = Running("a") with { State = RunState.Created };
        (ContainerInfo? chosen, _) = ContainerLogs.Choose(Simple(), Runtime(created, crashed), "a", previous: false);
        Assert.Same(crashed, chosen);

        (chosen, string refusal) = ContainerLogs.Choose(Simple(), Runtime(created), "a", previous: false);
        Assert.Null(chosen);
        Assert.EndsWith("is waiting to start: ContainerCreating", refusal, StringComparison.Ordinal);
    }
}
