using System.Diagnostics;
using System.Globalization;
using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;
using Kapell.Storage;
using Kapell.Story.Diagnosis;

namespace Kapell.Tour;

/// <summary>The result of a finished command.</summary>
/// <param name="Output">Standard output, followed by standard error.</param>
internal sealed record Ran(int Code, string Output)
{
    public bool IsGood => Code == 0;

    public bool Says(string text) => Output.ReplaceLineEndings("\n").Contains(text, StringComparison.Ordinal);
}

/// <summary>Runs and prints the commands and checks of a chapter.</summary>
/// <param name="lab">Name of the tour's lab. The commands find it in <see cref="KeeperClient.Variable"/>.</param>
internal sealed class Stage(Wording say, string lab, TextWriter output, TimeProvider time, CancellationToken stopping)
{
    /// <summary>The variable that gives <c>kapell lab</c> the tour's language, so that the printed commands need no flag.</summary>
    public const string LanguageVariable = "KAPELL_LAB_LANG";

    private const int LinesMax = 14;
    private const int ColumnsMax = 400;
    private const string ClientLog = "{\"level\":"; // etcdctl logs its retries as JSON

    /// <summary>Lines of standard error that would only distract after a command has ended.</summary>
    private static readonly string[] Remarks = [ClientLog, "using the cluster ", "still working after "];

    // A write in flight to a dead leader is never answered, so the client retries after this timeout.
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(10); // the machine may be very busy

    /// <summary>The flag, after a blank, that makes a command of kapell speak the tour's language.</summary>
    public string LanguageFlag => say[" --lang en", " --lang ko"];

    /// <summary>True while a command of the learner runs. Ctrl-C is then meant for that command.</summary>
    public bool IsHandedOver { get; private set; }

    private string InSecondTerminal => say["in a second terminal", "다른 터미널에서"];

    /// <summary>The lab's folder, which is removed with it.</summary>
    public string Folder => LabFolders.Of(lab);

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

    /// <summary>Like <see cref="RunAsync"/>, for a command that is repeated until it succeeds: it may time out on a slow machine.</summary>
    /// <param name="isCut">False to print all lines of the output.</param>
    public Task<Ran> InsistAsync(string line, bool isCut = true) => InsistAsync(line, static ran => ran.IsGood, isCut);

    /// <summary>Repeats a command of kubectl until its object exists. An attempt that failed may have created it.</summary>
    public Task CreateAsync(string line) => InsistAsync(line, static ran => ran.IsGood || ran.Says("already exists"));

    /// <summary>Repeats a command until its result is the wanted one, and prints that result. A further call might give another.</summary>
    public async Task<Ran> InsistAsync(string line, Func<Ran, bool> isWanted, bool isCut = true)
    {
        await output.WriteLineAsync($"  $ {line}");
        Ran ran = new(1, "");
        try
        {
            await UntilAsync(line, async () => isWanted(ran = await RunQuietlyAsync(line)));
        }
        finally
        {
            await PrintAsync(ran.Output, isCut);
        }

        return ran;
    }

    /// <summary>Prints a command, and repeats it until it succeeds. The caller prints its output.</summary>
    public async Task<Ran> FetchAsync(string line)
    {
        await output.WriteLineAsync($"  $ {line}");
        return await InsistQuietlyAsync(line);
    }

    public async Task<Ran> InsistQuietlyAsync(string line)
    {
        Ran ran = new(1, "");
        await UntilAsync(line, async () => (ran = await RunQuietlyAsync(line)).IsGood);
        return ran;
    }

    /// <summary>Repeats a call of etcd until it is answered.</summary>
    public async Task<T> InsistAsync<T>(Func<Task<T>> call)
    {
        for (long began = Time.GetTimestamp(); ; await Task.Delay(LookEvery, Time, Stopping))
        {
            try
            {
                return await call();
            }
            catch (EtcdException) when (Time.GetElapsedTime(began) < Patience)
            {
                // There is no leader just now, or the machine is slow.
            }
        }
    }

    /// <summary>Runs a command with this terminal, for the learner.</summary>
    public async Task HandOverAsync(IReadOnlyList<string> words)
    {
        using Process process = Start(words, isRead: false);
        IsHandedOver = true;
        await EndOfAsync(process);
        await Task.Delay(LookEvery, Time, Stopping); // the Ctrl-C that ended the command may reach this process later
        IsHandedOver = false;
    }

    /// <summary>Waits until a background command's output contains a text, and prints that output.</summary>
    public async Task<string> ShowAsync(SecondTerminal terminal, string text)
    {
        await UntilAsync(text, () => Task.FromResult(terminal.Output.Contains(text, StringComparison.Ordinal)));
        string shown = terminal.Output;
        await output.WriteLineAsync($"  # {InSecondTerminal}");
        await PrintAsync(shown);
        return shown;
    }

    /// <summary>Prints a command's output, indented.</summary>
    public async Task PrintAsync(string said, bool isCut = true)
    {
        string[] lines = [.. said.TrimEnd().Replace("\r\n", "\n", StringComparison.Ordinal).Split('\n')
            .Where(static l => l.Length > 0 && !Array.Exists(Remarks, r => l.StartsWith(r, StringComparison.Ordinal)))];
        string[] shown = lines.Length <= LinesMax || !isCut ? lines : [.. lines[..(LinesMax - 4)], "...", .. lines[^3..]];
        foreach (string one in shown)
        {
            await output.WriteLineAsync("    " + Clean(one));
        }
    }

    /// <summary>Runs a command without printing it or its output, such as for polling.</summary>
    public async Task<Ran> RunQuietlyAsync(string line)
    {
        using Process process = Start(CommandLine.Split(line));
        Task<string> said = process.StandardOutput.ReadToEndAsync(Stopping), errors = process.StandardError.ReadToEndAsync(Stopping);
        await EndOfAsync(process);
        return new Ran(process.ExitCode, await said + await errors);
    }

    /// <summary>Starts a background command, shown as running in a second terminal. The caller disposes it.</summary>
    public async Task<SecondTerminal> BeginAsync(string line)
    {
        await output.WriteLineAsync($"  $ {line}   # {InSecondTerminal}");
        return new SecondTerminal(Start(CommandLine.Split(line)));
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
    public void Check(bool holds, string english, string korean)
    {
        if (!holds)
        {
            throw new TourException(Clean(say[english, korean]));
        }

        Note(english, korean);
    }

    /// <summary>Prints a fact that the wait or the command before it has established.</summary>
    public void Note(string english, string korean) => output.WriteLine("  ✓ " + Clean(say[english, korean]));

    public string SecondsSince(long timestamp) => Time.GetElapsedTime(timestamp).TotalSeconds.ToString("0.0", CultureInfo.InvariantCulture);

    /// <param name="what">The condition's name for the timeout message.</param>
    public async Task UntilAsync(string what, Func<Task<bool>> isSo)
    {
        for (long began = Time.GetTimestamp(); !await isSo();)
        {
            if (Time.GetElapsedTime(began) > Patience)
            {
                throw new TourException(say[$"waited in vain for: {what}", $"기다려도 되지 않았습니다: {what}"]);
            }

            await Task.Delay(LookEvery, Time, Stopping);
        }
    }

    /// <summary>Truncates a line and replaces control characters, which raw etcd values may hold and a terminal would interpret.</summary>
    private static string Clean(string text) =>
        string.Concat(text.Take(ColumnsMax).Select(static c => (char.IsControl(c) && c != '\t') || c == '\ufffd' ? '.' : c))
            + (text.Length > ColumnsMax ? "…" : "");

    private async Task EndOfAsync(Process process)
    {
        try
        {
            await process.WaitForExitAsync(Stopping);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw;
        }
    }

    private Process Start(IReadOnlyList<string> words, bool isRead = true)
    {
        Stopping.ThrowIfCancellationRequested();
        string program = words[0] == "kapell" ? Environment.ProcessPath! : words[0]; // ProcessPath is not null
        ProcessStartInfo start = new(program, words.Skip(1))
        {
            RedirectStandardInput = isRead, RedirectStandardOutput = isRead, RedirectStandardError = isRead,
        };
        start.Environment[KeeperClient.Variable] = lab;
        start.Environment[LanguageVariable] = say["en", "ko"];
        return ChildProcess.Start(start);
    }
}
