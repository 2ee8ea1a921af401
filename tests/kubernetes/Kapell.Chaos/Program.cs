using System.Diagnostics;
using System.Globalization;
using Kapell.Chaos.Checks;
using Kapell.Chaos.Story;
using Kapell.Chaos.World;

namespace Kapell.Chaos;

/// <summary>
/// Chaos test of a multi-process control plane: creates, scales, updates and deletes workloads while components are killed. At the end the
/// cluster must match the desired state, with nothing left over. A seed reproduces the changes and the kills.
/// </summary>
internal static class Program
{
    private static readonly TimeSpan SettleMax = TimeSpan.FromMinutes(4);

    public static async Task<int> Main(string[] args)
    {
        int seconds = Number(args, "--seconds", 60);
        int seed = Number(args, "--seed", Environment.TickCount & 0xffff);
        int spaces = Number(args, "--namespaces", 6);
        ChaosPlan book = ChaosPlan.Write((ulong)seed, TimeSpan.FromSeconds(seconds), spaces, ChaosCluster.PartNames);
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"chaos: {seconds} s, seed {seed}, {book.Changes} changes, {book.Kills.Count} kills, story {book.Digest}"));
        if (args.Contains("--print"))
        {
            Console.Write(book.Text);
            return 0;
        }

        string state = Directory.CreateTempSubdirectory("kapell-chaos-").FullName;
        bool isGood = false;
        await using (ChaosCluster world = new(state, Text(args, "--program") ?? ChaosCluster.Built, Number(args, "--nodes", 12)))
        {
            try
            {
                isGood = await RunAsync(book, world);
            }
            catch (TimeoutException e)
            {
                Console.WriteLine("not ok " + e.Message);
            }
        }

        if (isGood && !args.Contains("--keep"))
        {
            Directory.Delete(state, recursive: true);
        }
        else
        {
            Console.WriteLine("kept " + state);
        }

        return isGood ? 0 : 1;
    }

    private static async Task<bool> RunAsync(ChaosPlan book, ChaosCluster world)
    {
        await world.StartAsync();
        IReadOnlyList<string> before = await world.Store.KeysAsync();
        long began = Stopwatch.GetTimestamp();
        using CancellationTokenSource stop = new();
        Task<int> kills = Killer.RunAsync(book.Kills, world, stop.Token);
        PlanRunner[] tellers = [.. book.Spaces.Select(s => new PlanRunner(s, world))];
        await Task.WhenAll(tellers.Select(static t => t.RunAsync()));
        await stop.CancelAsync();
        int killed = await kills;
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{tellers.Sum(static t => t.Done)} changes and {killed} kills in {Stopwatch.GetElapsedTime(began).TotalSeconds:0} s; the "
                + $"longest change took {tellers.Max(static t => t.Longest).TotalSeconds:0.0} s"));
        StateCheck check = new(world, [.. tellers.Select(static t => t.Wanted)]);
        bool isSame = await SettleAsync("the cluster is what was asked for", check.DifferencesAsync);
        isSame &= await SettleAsync("the members of the store hold the same", world.Store.DifferencesAsync);
        await Task.WhenAll(tellers.Select(static t => t.RemoveAllAsync()));
        bool isEmpty = await SettleAsync("nothing is left behind",
            async () => [.. (await world.Store.KeysAsync()).Except(before).Select(static o => o + " is left")]);
        Console.WriteLine("memory: " + world.Memory());
        return isSame && isEmpty;
    }

    /// <summary>Waits until two consecutive checks find no difference, so that a transient match does not pass.</summary>
    private static async Task<bool> SettleAsync(string what, Func<Task<IReadOnlyList<string>>> differences)
    {
        long began = Stopwatch.GetTimestamp();
        int clean = 0;
        IReadOnlyList<string> last = [];
        while (clean < 2 && Stopwatch.GetElapsedTime(began) < SettleMax)
        {
            last = await Patience.UntilAnsweredAsync(differences);
            clean = last.Count == 0 ? clean + 1 : 0;
            await Task.Delay(TimeSpan.FromSeconds(1));
        }

        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{(clean >= 2 ? "ok" : "not ok")} {what} (after {Stopwatch.GetElapsedTime(began).TotalSeconds:0} s)"));
        foreach (string line in last.Take(40))
        {
            Console.WriteLine("  " + line);
        }

        return clean >= 2;
    }

    private static string? Text(string[] args, string name) =>
        Array.IndexOf(args, name) is >= 0 and int at && at + 1 < args.Length ? args[at + 1] : null;

    private static int Number(string[] args, string name, int usual) =>
        Text(args, name) is { } text ? int.Parse(text, CultureInfo.InvariantCulture) : usual;
}
