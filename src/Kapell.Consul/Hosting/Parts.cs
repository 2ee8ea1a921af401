using Kapell.Base;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>What an agent gets from outside.</summary>
/// <param name="Folder">The data folder, which the caller has locked.</param>
internal sealed record Surroundings(string Folder, TimeProvider Time, Prng Random, ILoggerFactory Logs)
{
    public ILogger Log { get; } = Logs.CreateLogger("consul");
}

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
