using System.Diagnostics;
using Kapell.Chaos.World;

namespace Kapell.Chaos.Story;

/// <summary>Kills components at the times that the plan lists.</summary>
internal static class Killer
{
    /// <returns>The number of kills started before the workload changes ended.</returns>
    public static async Task<int> RunAsync(IReadOnlyList<Kill> kills, ChaosCluster world, CancellationToken stopping)
    {
        long began = Stopwatch.GetTimestamp();
        List<Task> running = [];
        foreach (Kill kill in kills)
        {
            TimeSpan wait = kill.At - Stopwatch.GetElapsedTime(began);
            if (wait > TimeSpan.Zero)
            {
                await Task.WhenAny(Task.Delay(wait, stopping));
            }

            if (stopping.IsCancellationRequested)
            {
                break;
            }

            running.Add(world.KillAsync(kill.Part, kill.DownFor));
        }

        await Task.WhenAll(running); // each task restarts the component that it killed
        return running.Count;
    }
}
