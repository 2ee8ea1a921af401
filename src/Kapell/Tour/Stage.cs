using System.Diagnostics;
using System.Globalization;
using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;

namespace Kapell.Cli.Tour;

/// <summary>The result of a finished command.</summary>
/// <param name="Output">Standard output, followed by standard error.</param>
internal sealed record Ran(int Code, string Output)
{
    public bool IsGood => Code == 0;
}

/// <summary>Runs and prints the commands and checks of a chapter.</summary>
/// <param name="texts">The texts in the reader's language.</param>
/// <param name="lab">Name of the tour's lab. The commands find it in <see cref="KeeperClient.Variable"/>.</param>
internal sealed class Stage(TourTexts texts, string lab, TextWriter output, TimeProvider time, CancellationToken stopping)
{
    private const int LinesMax = 14;
    private const int ColumnsMax = 400;
    private const string ClientLog = "{\"level\":"; // etcdctl logs its retries as JSON
    // A write in flight to a dead leader is never answered, so the client retries after this timeout.
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);

    public CheckTexts Texts { get; } = texts.Checks;

    public TimeProvider Time { get; } = time;

    public CancellationToken Stopping { get; } = stopping;

    /// <summary>Prints a command, runs it, and prints its output. Long output is cut in the middle.</summary>
    public async Task<Ran> RunAsync(string line)
    {
        await output.WriteLineAsync($"  $ {line}");
        Ran ran = await RunQuietlyAsync(line);
        await PrintAsync(ran.Output);
        return ran;
    }

    /// <summary>Waits until a background command's output contains a text, and prints that output.</summary>
    public async Task<string> ShowAsync(SecondTerminal terminal, string text)
    {
        await UntilAsync(text, () => Task.FromResult(terminal.Output.Contains(text, StringComparison.Ordinal)));
        string shown = terminal.Output;
        await output.WriteLineAsync($"  # {texts.InSecondTerminal}");
        await PrintAsync(shown);
        return shown;
    }

    private async Task PrintAsync(string said)
    {
        string[] lines = [.. said.TrimEnd().Split('\n')
            .Where(static l => l.Length > 0 && !l.StartsWith(ClientLog, StringComparison.Ordinal))];
        string[] shown = lines.Length <= LinesMax ? lines : [.. lines[..(LinesMax - 4)], "...", .. lines[^3..]];
        foreach (string one in shown)
        {
            await output.WriteLineAsync("    " + Clean(one));
        }
    }

    /// <summary>Runs a command without printing it or its output, such as for polling.</summary>
    public async Task<Ran> RunQuietlyAsync(string line)
    {
        using Process process = Start(line);
        Task<string> errors = process.StandardError.ReadToEndAsync(Stopping);
        string said = await process.StandardOutput.ReadToEndAsync(Stopping);
        await process.WaitForExitAsync(Stopping);
        return new Ran(process.ExitCode, said + await errors);
    }

    /// <summary>Starts a background command, shown as running in a second terminal. The caller disposes it.</summary>
    public async Task<SecondTerminal> BeginAsync(string line)
    {
        await output.WriteLineAsync($"  $ {line}   # {texts.InSecondTerminal}");
        return new SecondTerminal(Start(line));
    }

    public Task<LabFacts> FactsAsync() => new KeeperClient(lab).FactsAsync(Stopping);

    /// <summary>Waits for an etcd leader, and returns its name.</summary>
    public async Task<string> LeaderAsync()
    {
        string leader = "";
        await UntilAsync("leader", async () => (leader = (await FactsAsync()).Store?.Leader ?? "").Length > 0);
        return leader;
    }

    /// <summary>Creates an etcd client for the named members, or for all if none is named.</summary>
    public async Task<EtcdClient> ClientAsync(params string[] members)
    {
        LabFacts facts = await FactsAsync();
        return new EtcdClient(new EtcdClientOptions
        {
            Endpoints = [.. facts.Machines.Where(m => members.Length == 0 || members.Contains(m.Name)).Select(static m => m.Address)],
            CallTimeout = AnswersWithin,
        }, Time);
    }

    /// <summary>Prints a passed check, or throws <see cref="TourException"/> for a failed one.</summary>
    /// <param name="fact">A format string from <see cref="Texts"/>.</param>
    public void Check(bool holds, string fact, params object[] values)
    {
        string said = Clean(string.Format(CultureInfo.InvariantCulture, fact, values));
        if (!holds)
        {
            throw new TourException(said);
        }

        output.WriteLine("  ✓ " + said);
    }

    /// <summary>Waits for a condition, for up to two minutes because the machine may be busy.</summary>
    /// <param name="what">The condition's name for the timeout message.</param>
    public async Task UntilAsync(string what, Func<Task<bool>> isSo)
    {
        for (long began = Time.GetTimestamp(); !await isSo();)
        {
            if (Time.GetElapsedTime(began) > TimeSpan.FromMinutes(2))
            {
                throw new TourException(what);
            }

            await Task.Delay(LookEvery, Time, Stopping);
        }
    }

    /// <summary>Truncates a line and replaces control characters, which raw etcd values may hold and a terminal would interpret.</summary>
    private static string Clean(string text) =>
        string.Concat(text.Take(ColumnsMax).Select(static c => (char.IsControl(c) && c != '\t') || c == '\ufffd' ? '.' : c));

    private Process Start(string line)
    {
        IReadOnlyList<string> words = CommandLine.Split(line);
        string program = words[0] == "kapell" ? Environment.ProcessPath! : words[0]; // ProcessPath is not null
        ProcessStartInfo start = new(program, words.Skip(1)) { RedirectStandardOutput = true, RedirectStandardError = true };
        start.Environment[KeeperClient.Variable] = lab;
        return Process.Start(start)!; // never null without UseShellExecute
    }
}
