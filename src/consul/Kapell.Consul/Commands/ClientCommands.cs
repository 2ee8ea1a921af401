using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json;
using Kapell.Base;
using Kapell.Consul.Api;

namespace Kapell.Consul.Commands;

/// <summary>Finds a command by its words, runs it, and turns its failure into a message and an exit code.</summary>
internal static class ClientCommands
{
    private const int UnknownCommand = 127;

    private static readonly Command[] Commands =
    [
        .. KeyCommands.All, .. CatalogCommands.All, .. ServiceCommands.All, .. AgentCommands.All, .. OperatorCommands.All,
        .. AclCommands.All, .. IntentionCommands.All, .. ConnectCommands.All, WatchCommand.Definition, LockCommand.Definition,
        .. ConfigCommands.All, MigrateCommand.Definition,
    ];

    public static IEnumerable<string[]> AllWords => Commands.Select(static command => command.Words).Prepend(["agent"]);

    /// <summary>Returns the words that can follow the beginning of a command, for a shell's completion.</summary>
    public static IEnumerable<string> WordsAfter(string[] typed) => AllWords
        .Where(words => words.Length > typed.Length && words.AsSpan().StartsWith(typed))
        .Select(words => words[typed.Length]);

    /// <summary>Returns the words of a command line that name its command; none if it has no command.</summary>
    public static string[] WordsOf(string[] args) => AllWords.FirstOrDefault(words => args.AsSpan().StartsWith(words), []);

    public static async Task<int> RunAsync(string[] args, Terminal terminal, bool isProcess, CancellationToken stopping)
    {
        if (Array.Find(Commands, one => args.AsSpan().StartsWith(one.Words)) is not { } command)
        {
            return List(args, terminal);
        }

        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        void Stop(PosixSignalContext context)
        {
            context.Cancel = true;
            ending.Cancel();
        }

        bool listens = isProcess && command.HandlesSignals;
        using PosixSignalRegistration? interrupt = listens ? PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop) : null;
        using PosixSignalRegistration? terminate = listens ? PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop) : null;
        using PosixSignalRegistration? hangUp = listens ? PosixSignalRegistration.Create(PosixSignal.SIGHUP, Stop) : null;
        try
        {
            using Invocation run = new(command, args[command.Words.Length..], terminal, ending.Token);
            if (run.Help is { } help)
            {
                terminal.Out.Write(help);
                return 0;
            }

            command.CheckArguments(run.Arguments.Count);
            await command.RunAsync(run);
            return run.ExitCode;
        }
        catch (OperationCanceledException) when (ending.IsCancellationRequested)
        {
            return 0;
        }
        catch (Exception e) when (MessageOf(e, command) is { } message)
        {
            terminal.Error.WriteLine(VisibleText.Of(message));
            return command.FailureCode;
        }
    }

    private static string? MessageOf(Exception e, Command command) => e switch
    {
        CommandException => e.Message,
        FlagException => $"{e.Message}\n  next: kapell consul {command.Name} -help",
        ConsulException or IOException or UnauthorizedAccessException or FormatException or JsonException or CryptographicException
            or InvalidDataException or Win32Exception => $"{command.Failure}: {e.Message}",
        _ => null,
    };

    private static int List(string[] args, Terminal terminal)
    {
        string[] words = [.. args.TakeWhile(static word => !word.StartsWith('-'))];
        List<(string Name, string Summary)> found =
            [.. Commands.Where(one => one.Words.AsSpan().StartsWith(words)).Select(static one => (one.Name, one.Summary))];
        if (found.Count == 0)
        {
            string reason = words is ["connect", "envoy", ..] ? ": " + MeshInput.NoEnvoy : "";
            string name = GoQuote.Of(string.Join(' ', words));
            terminal.Error.WriteLine($"consul: there is no command {name}{reason}\n  next: kapell consul -help");
            return UnknownCommand;
        }

        if (words.Length == 0)
        {
            found.Add(("agent", "Runs a server or a client agent."));
        }

        bool isAsked = args is [] or [.., "-h" or "-help" or "--help"];
        TextWriter output = isAsked ? terminal.Out : terminal.Error;
        output.WriteLine("Usage: kapell consul COMMAND [flags] [arguments]\n\nCommands:");
        int width = found.Max(static one => one.Name.Length);
        foreach ((string name, string summary) in found.OrderBy(static one => one.Name, StringComparer.Ordinal))
        {
            output.WriteLine($"  {name.PadRight(width)}  {summary}");
        }

        return isAsked ? 0 : 1;
    }
}
