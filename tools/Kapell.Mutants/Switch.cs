using System.Collections.Concurrent;
using System.Globalization;

/// <summary>
/// Turns the mutants of this build on and off. <c>KAPELL_MUTANT</c> is the number of the active mutant. <c>KAPELL_MUTANT_REACHED</c> names
/// a file that records which tests reach which mutants.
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

    // Code in a shared server is attributed to all running tests, not to the finished test that started the server.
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
