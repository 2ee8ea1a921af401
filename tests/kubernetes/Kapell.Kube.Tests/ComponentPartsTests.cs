using Kapell.Component;
using Xunit;

namespace Kapell.Kube.Tests;

public sealed class ComponentPartsTests
{
    [Fact]
    public async Task A_component_ends_only_after_its_last_part()
    {
        TaskCompletionSource slow = new();
        Task running = ComponentCommand.RunPartsAsync(CancellationToken.None, static _ => Task.CompletedTask, _ => slow.Task);
        Assert.False(running.IsCompleted);
        slow.SetCanceled(CancellationToken.None);
        await running;
    }
}
