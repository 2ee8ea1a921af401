using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cli.Lab;
using Kapell.Cli.Tour;
using Kapell.Consul.Commands;
using Kapell.Story.Diagnosis;
using Kapell.Tour;

namespace Kapell.Cli;

/// <summary><c>kapell completion SHELL</c>. The scripts ask the program, which reads the flags from each command's help.</summary>
internal static partial class Completion
{
    /// <summary>The hidden command that lists what may follow its arguments; the last one is the word being typed.</summary>
    public const string AskVerb = "__complete";

    private static readonly Dictionary<string, string> Scripts = new()
    {
        ["bash"] = $$"""
            _kapell() { mapfile -t COMPREPLY < <("${1:-kapell}" {{AskVerb}} "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null); }
            complete -o default -F _kapell kapell
            """,
        ["zsh"] = $$"""
            #compdef kapell
            _kapell() {
              local -a found=(${(f)"$(${words[1]} {{AskVerb}} "${(@)words[2,CURRENT]}" 2>/dev/null)"})
              compadd -a found || _files
            }
            compdef _kapell kapell
            """,
        ["fish"] = $$"""
            function __kapell_words
                set -l words (commandline -opc)
                set -l typed (commandline -ct)
                $words[1] {{AskVerb}} $words[2..-1] "$typed" 2>/dev/null
            end
            complete -c kapell -f -n 'count (__kapell_words) >/dev/null' -a '(__kapell_words)'
            """,
    };

    public static int Run(IReadOnlyList<string> args, TextWriter output)
    {
        FlagSet flags = new("kapell completion bash|zsh|fish", "Prints a script that completes kapell's commands and flags in a shell.");
        flags.Examples.AddRange(["source <(kapell completion bash)", "kapell completion fish | source"]);
        flags.Parse(args);
        output.WriteLine(flags.HelpWanted ? flags.Help() : flags.Arguments is [var shell] && Scripts.TryGetValue(shell, out string? script)
            ? script : throw new FlagException("name the shell: bash, zsh or fish"));
        return 0;
    }

    public static async Task<int> AskAsync(string[] args, TextWriter output)
    {
        string typed = args.LastOrDefault() ?? "";
        IEnumerable<string> words = args.SkipLast(1).ToArray() switch
        {
            [] or ["help"] => HelpText.Commands,
            [var command, ..] when !HelpText.Commands.Contains(command) => [],
            [.., "--lang"] => ["en", "ko"],
            [.., "-o" or "--output"] => ["text", "json"],
            ["consul", .. var rest] when typed is ['-', ..] => await FlagsAsync("consul", ClientCommands.WordsOf(rest)),
            ["consul", .. var rest] => ClientCommands.WordsAfter(rest),
            ["lab"] => LabHelp.Verbs,
            ["lab", var verb, ..] when typed is ['-', ..] => LabHelp.Verbs.Contains(verb) ? await FlagsAsync("lab", verb) : [],
            [("cluster" or "backup" or "volumes" or "images") and var command, [not '-', ..] verb, ..] when typed is ['-', ..] =>
                await FlagsAsync(command, verb),
            [var command, ..] when typed is ['-', ..] => await FlagsAsync(command),
            ["tour", .. var rest] => rest.Contains("--exercises") ? Exercise.All(new Wording(false)).Select(static e => e.Name)
                : TourCommand.Chapters(new Wording(false)).Select(static c => c.Name),
            ["completion"] => Scripts.Keys,
            ["cluster"] => Hosted.ClusterCommand.Verbs,
            ["backup"] => Up.BackupCommand.Verbs,
            ["volumes"] when Platform.IsLinux => Up.VolumesCommand.Verbs,
            ["images"] when Platform.IsLinux => Images.ImagesCommand.Verbs,
            _ => [],
        };
        foreach (string word in words.Where(w => w.StartsWith(typed, StringComparison.Ordinal)).Distinct())
        {
            await output.WriteLineAsync(word);
        }

        return 0;
    }

    private static async Task<IEnumerable<string>> FlagsAsync(string command, params string[] verb)
    {
        using StringWriter help = new();
        await Program.RunAsync(command, [.. verb, "--help"], help, TextWriter.Null);
        return Flag().Matches(help.ToString()).Select(static m => m.Value).Append("--help");
    }

    [GeneratedRegex(@"(?<=^  )--[\w-]+", RegexOptions.Multiline)]
    private static partial Regex Flag();
}
