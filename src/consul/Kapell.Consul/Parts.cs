namespace Kapell.Consul;

internal static class Parts
{
    /// <summary>Runs loops until the first of them ends, then stops the others. A failure is thrown, a cancellation is not.</summary>
    public static async Task RunAsync(Func<CancellationToken, Task>[] parts, CancellationToken stopping)
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        Task[] running = [.. parts.Select(part => part(ending.Token))];
        await Task.WhenAny(running);
        await ending.CancelAsync();
        Task all = Task.WhenAll(running);
        await all.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await (all.IsFaulted ? all : Task.CompletedTask);
    }
}
