using Kapell.Kubelet.Volumes;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class VolumeTurnsTests
{
    [Fact]
    public async Task A_volume_waits_for_its_own_operations_only_even_if_they_fail()
    {
        (VolumeTurns turns, TaskCompletionSource unstage, CancellationToken cancel) = (new(), new(), TestContext.Current.CancellationToken);
        Task first = turns.RunAsync("a", () => unstage.Task, cancel), second = turns.RunAsync("a", static () => Task.CompletedTask, cancel);
        await turns.RunAsync("b", static () => Task.CompletedTask, cancel);
        Assert.False(second.IsCompleted);
        unstage.SetException(new VolumeException("busy"));
        await Assert.ThrowsAsync<VolumeException>(() => first);
        await second;
    }
}
