using System.Runtime.CompilerServices;

namespace Kapell.Client;

/// <summary>Marks the SynchronizationContext of a deterministic test, on which this library's continuations must stay.</summary>
internal interface ISimulationContext;

/// <summary>
/// This library's <c>ConfigureAwait(false)</c>: a blocked UI thread must not stop a lease renewal. The only context that is captured is an
/// <see cref="ISimulationContext"/>.
/// </summary>
internal static class Contexts
{
    private static bool IsSimulated => SynchronizationContext.Current is ISimulationContext;

    public static ConfiguredTaskAwaitable OffContext(this Task task) => task.ConfigureAwait(IsSimulated);

    public static ConfiguredTaskAwaitable<T> OffContext<T>(this Task<T> task) => task.ConfigureAwait(IsSimulated);

    public static ConfiguredValueTaskAwaitable OffContext(this ValueTask task) => task.ConfigureAwait(IsSimulated);

    public static ConfiguredValueTaskAwaitable<T> OffContext<T>(this ValueTask<T> task) => task.ConfigureAwait(IsSimulated);

    public static ConfiguredCancelableAsyncEnumerable<T> OffContext<T>(this IAsyncEnumerable<T> items) => items.ConfigureAwait(IsSimulated);

    /// <summary>Replaces <c>Task.Yield</c>, which always captures the context.</summary>
    public static ConfiguredTaskAwaitable Yield() => Task.CompletedTask.ConfigureAwait(
        ConfigureAwaitOptions.ForceYielding | (IsSimulated ? ConfigureAwaitOptions.ContinueOnCapturedContext : ConfigureAwaitOptions.None));
}
