using System.Collections.Concurrent;
using System.Globalization;

/// <summary>
/// Switches the mutants of this build. <c>KAPELL_MUTANT</c> names the one that is on;
/// <c>KAPELL_MUTANT_REACHED</c> a file for who reaches which.
/// </summary>
public static class MutantSwitch
{
    private static readonly int Active = int.TryParse(Environment.GetEnvironmentVariable("KAPELL_MUTANT"), CultureInfo.InvariantCulture,
        out int n) ? n : -1;
    private static readonly string? ReachedFile = Environment.GetEnvironmentVariable("KAPELL_MUTANT_REACHED");
    private static readonly ConcurrentDictionary<(int Mutant, string Test), bool> Reached = new();
    private static readonly AsyncLocal<string?> Caller = new();
    private static readonly Lock Gate = new();
    private static volatile string[] s_running = [];

    static MutantSwitch() => AppDomain.CurrentDomain.ProcessExit += static (_, _) =>
    {
        if (ReachedFile is not null)
        {
            File.WriteAllLines(ReachedFile, Reached.Keys.Select(static r => $"{r.Mutant} {r.Test}"));
        }
    };

    public static bool Is(int mutant)
    {
        if (ReachedFile is not null)
        {
            Note(mutant);
        }

        return mutant == Active;
    }

    public static void Begin(string test)
    {
        Caller.Value = test;
        lock (Gate)
        {
            s_running = [.. s_running, test];
        }
    }

    public static void End(string test)
    {
        lock (Gate)
        {
            s_running = [.. s_running.Where(t => t != test)];
        }
    }

    // A shared server works for whoever runs now, not for the test that once started it.
    private static void Note(int mutant)
    {
        string[] running = s_running;
        int own = Array.IndexOf(running, Caller.Value);
        foreach (string test in own < 0 ? running : running.AsSpan(own, 1))
        {
            if (!Reached.ContainsKey((mutant, test)))
            {
                Reached[(mutant, test)] = true;
            }
        }
    }
}
