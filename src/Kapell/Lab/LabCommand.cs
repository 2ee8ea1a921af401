using System.Globalization;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Etcd.Server.Commands;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;
using Kapell.Lab.Members;
using Kapell.WebConsole.Quorum;
using Kapell.WebConsole.Replays;

namespace Kapell.Cli.Lab;

/// <summary><c>kapell lab</c>: creates a lab, shows its state, and injects and heals faults.</summary>
internal static class LabCommand
{
    private const int UsageError = 2;
    private const int KeyLengthMax = 64;
    private const int RecordsShown = 8;

    /// <param name="prepareImages">See <see cref="LabUpOptions.ParseAsync"/>.</param>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, Func<string, Task> prepareImages, TimeProvider time,
        TextWriter output, TextWriter errors)
    {
        if (args.Count == 0 || args is ["help"] or ["--help" or "-h", ..])
        {
            output.Write(LabHelp.Page);
            return 0;
        }

        try
        {
            (string verb, string[] rest) = args[0] == "help" ? (args[1], ["--help"]) : (args[0], (string[])[.. args.Skip(1)]);
            return verb switch
            {
                LabStart.KeepVerb => await KeepAsync(time, output),
                SimulatedLab.ServeVerb => await SimulatedServer.RunAsync(rest, time, output),
                "exec" => await LabExec.RunAsync(rest, output),
                LabExec.BuiltInVerb => await LabExec.RunBuiltInAsync(rest),
                "up" => await UpAsync(rest, prepareImages, time, output),
                _ => await OnLabAsync(verb, rest, time, output),
            };
        }
        catch (ProblemException e)
        {
            errors.WriteLine("kapell lab: " + ProblemException.Show(e));
            return 1;
        }
        catch (FlagException e)
        {
            errors.WriteLine($"kapell lab {args[0]}: {e.Message}{(e.Meant is null ? "" : $"; did you mean {e.Meant}?")}\n  next: kapell "
                + $"lab --help");
            return UsageError;
        }
    }

    private static async Task<int> KeepAsync(TimeProvider time, TextWriter output)
    {
        // Console.In is not used, because even its asynchronous methods block.
        using StreamReader input = new(Console.OpenStandardInput());
        return await KeeperMain.RunAsync(input, output, time);
    }

    private static async Task<int> UpAsync(IReadOnlyList<string> args, Func<string, Task> prepareImages, TimeProvider time,
        TextWriter output)
    {
        if (await LabUpOptions.ParseAsync(args, prepareImages, output) is not { } plan)
        {
            return 0;
        }

        using CancellationTokenSource stopping = new();
        void Stop(PosixSignalContext signal)
        {
            signal.Cancel = true;
            stopping.Cancel();
        }

        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        try
        {
            output.Write(LabPrinter.Text(await LabStart.RunAsync(plan, time, output, stopping.Token), UserLanguage.OfLab == "ko"));
            return 0;
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            output.WriteLine("interrupted; nothing is left of it");
            return 1;
        }
    }

    private static async Task<int> OnLabAsync(string verb, IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = LabHelp.FlagsOf(verb, out FlagValue<string> name);
        FlagValue<bool> oneWay = verb == "cut" ? flags.Bool("one-way", false, "They hear the others, which do not hear them.") : new(false);
        FlagValue<bool> dryRun = verb is "down" or "wipe" ? flags.Bool("dry-run", false, "Only name what would be lost.") : new(false);
        FlagValue<string> language = verb is "list" or "env" or "wal" ? new("") : UserLanguage.Flag(flags, UserLanguage.OfLab);
        ReportFormat format = new(verb is "status" or "list" or "write" or "election" ? flags : new FlagSet("", ""));
        // A negative offset such as -1h is an argument, not a flag.
        flags.Parse([.. args.Where(static a => !IsNegative(a))]);
        flags.Arguments.AddRange(args.Where(IsNegative));
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (verb == "list")
        {
            Expect(flags, 0);
            format.Print(output, await Task.WhenAll(LabFolders.Names().Select(DescribeAsync)), static l => $"{l.Name,-20}  {l.Text}",
                static l => new() { ["name"] = l.Name, ["state"] = l.Text });
            return 0;
        }

        KeeperClient lab = new(name.Value);
        switch (verb)
        {
            case "down" or "wipe" when dryRun.Value:
                Expect(flags, verb == "wipe" ? 1 : 0, "a machine, as in: wipe a");
                output.WriteLine(!LabFolders.Names().Contains(name.Value) ? lab.Title + " is not there"
                    : $"{lab.Title} would lose the data of {flags.Arguments.FirstOrDefault("all machines")}, in "
                        + LabFolders.Of(name.Value));
                return 0;
            case "status":
                Expect(flags, 0);
                LabFacts facts = await lab.FactsAsync(CancellationToken.None);
                output.Write(format.IsJson ? LabPrinter.Json(facts) : LabPrinter.Text(facts, language.Value == "ko"));
                return 0;
            case "write":
                Expect(flags, Math.Clamp(flags.Arguments.Count, 1, 2), "a member, as in: write a count=5");
                (string, string)? write = flags.Arguments.Count == 1 ? null
                    : flags.Arguments[1].Split('=', 2) is [{ Length: > 0 and <= KeyLengthMax } key, var text] ? (key, text)
                    : throw new FlagException($"write it as KEY=VALUE, with a key of at most {KeyLengthMax} characters");
                Replay replay = await new LabReplays(lab, time).WriteAsync(flags.Arguments[0], write, CancellationToken.None);
                ReplayPrinter.Print(replay, format.IsJson, language.Value == "ko", output);
                return replay.Steps[^1].Kind == "refused" ? 1 : 0;
            case "election":
                Expect(flags, 0);
                ReplayPrinter.Print(await new LabReplays(lab, time).ElectionAsync(CancellationToken.None), format.IsJson,
                    language.Value == "ko", output);
                return 0;
            case "wal":
                Expect(flags, 1, "a member, as in: wal a");
                return await ShowLogAsync(await lab.FactsAsync(CancellationToken.None), flags.Arguments[0], output);
            case "env":
                Expect(flags, 0);
                foreach ((string variable, string value) in (await lab.ShellAsync(null, CancellationToken.None)).Environment)
                {
                    output.WriteLine(OperatingSystem.IsWindows() ? $"$env:{variable} = '{value}'" : $"export {variable}='{value}'");
                }

                return 0;
            case "down":
                Expect(flags, 0);
                bool was = await lab.DownAsync(time, CancellationToken.None);
                output.WriteLine(language.Value == "ko" ? name.Value + (was ? ": 랩을 남김없이 지웠습니다" : ": 그런 랩이 없습니다")
                    : lab.Title + (was ? " is gone, and nothing of it is left" : " is not there"));
                return 0;
            case "heal":
                Expect(flags, 0);
                return await DoAsync([], default);
            case "cut":
                Expect(flags, 1, "the machines, as in: cut a,b");
                return await DoAsync(flags.Arguments[0].Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries),
                    default);
            case "delay" or "clock":
                Expect(flags, 2, verb == "delay" ? "a machine and a time, as in: delay a 50ms"
                    : "a machine and an offset, as in: clock a +1h");
                return await DoAsync([flags.Arguments[0]], TimeOf(flags.Arguments[1]));
            default:
                Expect(flags, 1, $"a machine, as in: {verb} a");
                return await DoAsync([flags.Arguments[0]], default);
        }

        async Task<int> DoAsync(IReadOnlyList<string> machines, TimeSpan value)
        {
            string verdict = await lab.DoAsync(verb, machines, value, oneWay.Value, CancellationToken.None);
            if (language.Value == "ko")
            {
                FaultFacts command = new(verb, machines, verdict) { IsOneWay = oneWay.Value, Amount = value };
                verdict = await KoreanVerdicts.OfCommandAsync(command, () => lab.FactsAsync(CancellationToken.None));
            }

            output.WriteLine(verdict);
            return 0;
        }
    }

    private static async Task<(string Name, string Text)> DescribeAsync(string name)
    {
        try
        {
            LabFacts facts = await new KeeperClient(name).FactsAsync(CancellationToken.None);
            return (name, $"{facts.Kind} of {string.Join(", ", facts.Machines.Select(static m => m.Name))}");
        }
        catch (ProblemException e)
        {
            return (name, e.Why);
        }
    }

    private static async Task<int> ShowLogAsync(LabFacts facts, string member, TextWriter output)
    {
        if (facts.Kind != "store" || facts.Machines.All(m => m.Name != member))
        {
            throw new LabException($"\"{member}\" is no member of a store lab",
                "kapell lab status; on a cluster's server: kapell etcdutl log --data-dir /var/lib/kapell/etcd");
        }

        string data = Path.Combine(LabFolders.Of(facts.Name), member);
        if (!Directory.Exists(data))
        {
            throw new LabException($"{member} has no log: its disk was wiped", "kapell lab status");
        }

        using StringWriter records = new();
        int code = await new EtcdutlCommand(records, Console.Error).RunAsync(["log", "--data-dir", data]);
        string named = facts.Machines.Where(static m => m.MemberId.Length > 0).Aggregate(records.ToString(),
            static (text, m) => text.Replace($" vote={m.MemberId} ", $" vote={m.Name} ", StringComparison.Ordinal));
        output.WriteLine(string.Join('\n', named.TrimEnd().Split('\n').TakeLast(RecordsShown)
            .Prepend($"{"TERM",6} {"INDEX",12}  RECORD")));
        return code;
    }

    private static bool IsNegative(string argument) => argument.Length > 1 && argument[0] == '-' && char.IsAsciiDigit(argument[1]);

    private static TimeSpan TimeOf(string text)
    {
        try
        {
            return GoDuration.Parse(text);
        }
        catch (FormatException)
        {
            throw new FlagException($"\"{text}\" is not a duration; write it like 50ms, 10s or 1h30m");
        }
    }

    private static void Expect(FlagSet flags, int count, string what = "")
    {
        if (flags.Arguments.Count != count)
        {
            throw new FlagException(
                flags.Arguments.Count > count
                    ? string.Create(CultureInfo.InvariantCulture, $"unknown argument \"{flags.Arguments[count]}\"") : "name " + what);
        }
    }
}
