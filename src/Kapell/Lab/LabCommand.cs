using System.Globalization;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;

namespace Kapell.Cli.Lab;

/// <summary><c>kapell lab</c>: creates a lab, shows its state, and injects and heals faults.</summary>
internal static class LabCommand
{
    private const int UsageError = 2;

    /// <summary>The commands whose only argument is a machine's name.</summary>
    private static readonly string[] Simple = ["kill", "start", "freeze", "wake", "wipe", "readdress", "fill"];

    /// <param name="prepareImages">See <see cref="LabUpOptions.ParseAsync"/>.</param>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, Func<string, Task> prepareImages, TimeProvider time,
        TextWriter output, TextWriter errors)
    {
        if (args.Count == 0 || args[0] is "help" or "--help" or "-h" || args.Skip(1).FirstOrDefault() is "--help" or "-h")
        {
            output.Write(LabHelp.Page);
            return 0;
        }

        try
        {
            string verb = args[0];
            string[] rest = [.. args.Skip(1)];
            return verb switch
            {
                LabStart.KeepVerb => await KeepAsync(time, output),
                "exec" => await LabExec.RunAsync(rest),
                "up" => await UpAsync(rest, prepareImages, time, output),
                _ => await OnLabAsync(verb, rest, time, output),
            };
        }
        catch (LabException e)
        {
            errors.WriteLine("kapell lab: " + UpException.Show(e.Message));
            return 1;
        }
        catch (FlagException e)
        {
            errors.WriteLine($"kapell lab {args[0]}: {e.Message}\n  next: kapell lab --help");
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
        LabPlan plan = await LabUpOptions.ParseAsync(args, prepareImages);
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
            output.Write(LabPrinter.Text(await LabStart.RunAsync(plan, time, output, stopping.Token)));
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
        FlagSet flags = new("kapell lab " + verb, "");
        FlagValue<string> name = flags.String("name", KeeperClient.UsualName, "");
        FlagValue<bool> oneWay = verb == "cut" ? flags.Bool("one-way", false, "") : new FlagValue<bool>(false);
        FlagValue<string> format = verb == "status" ? flags.Choice("output", "text", ["text", "json"], "") : new FlagValue<string>("");
        // A negative offset such as -1h is an argument, not a flag.
        flags.Parse([.. args.Where(static a => !IsNegative(a))]);
        flags.Arguments.AddRange(args.Where(IsNegative));
        KeeperClient lab = new(name.Value);
        switch (verb)
        {
            case "status":
                Expect(flags, 0);
                LabFacts facts = await lab.FactsAsync(CancellationToken.None);
                output.Write(format.Value == "json" ? LabPrinter.Json(facts) : LabPrinter.Text(facts));
                return 0;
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
                output.WriteLine(lab.Title + (was ? " is gone, and nothing of it is left" : " is not there"));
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
            case { } when Simple.Contains(verb):
                Expect(flags, 1, $"a machine, as in: {verb} a");
                return await DoAsync([flags.Arguments[0]], default);
            default:
                throw new FlagException("there is no such command");
        }

        async Task<int> DoAsync(IReadOnlyList<string> machines, TimeSpan value)
        {
            output.WriteLine(await lab.DoAsync(verb, machines, value, oneWay.Value, CancellationToken.None));
            return 0;
        }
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
