using Kapell.Kubelet.Model;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class RelistPaceTests
{
    [Fact]
    public void Quick_relists_do_not_add_up_and_come_to_an_end()
    {
        RelistPace pace = new();
        Assert.Equal(1000, pace.NextPause().TotalMilliseconds);
        pace.Hurry(2);
        pace.Hurry(2);
        Assert.Equal([100, 100, 1000], Enumerable.Range(0, 3).Select(_ => pace.NextPause().TotalMilliseconds));
    }
}
