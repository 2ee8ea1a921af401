using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Cli.Settings;

/// <summary>The help of a command whose subcommands share one <see cref="FlagSet"/>, because flags may precede the subcommand.</summary>
internal static partial class VerbHelp
{
    /// <summary>Returns the help without the flags, summaries and examples of other subcommands than the typed one.</summary>
    /// <param name="forms">Each subcommand with its own flags, separated by blanks. A flag that none has belongs to all.</param>
    public static string Of(FlagSet flags, IEnumerable<(string Verb, string Flags)> forms)
    {
        Dictionary<string, string[]> own = forms.ToDictionary(static f => f.Verb, static f => f.Flags.Split(' '));
        Check.That(own.Values.All(names => names.All(name => name.Length == 0 || flags.Names.Contains(name))), "each flag is declared");
        if (flags.Arguments is not [var verb, ..] || !own.TryGetValue(verb, out string[]? shown))
        {
            return flags.Help();
        }

        string command = $"kapell {flags.Program.Split(' ')[1]} {verb}";
        flags.Examples.RemoveAll(example => !example.Contains(command, StringComparison.Ordinal));
        string[] hidden = [.. own.Keys.Except([verb]), .. own.Values.SelectMany(static f => f).Except(shown).Select(static f => "--" + f)];
        string help = Entry().Replace(flags.Help(), entry => hidden.Contains(entry.Groups[1].Value) ? "" : entry.Value);
        return EmptyGroup().Replace(help, "").Replace(flags.Program, command, StringComparison.Ordinal);
    }

    [GeneratedRegex(@"^  (\S+).*\n( {8}.*\n)?", RegexOptions.Multiline)]
    private static partial Regex Entry();

    [GeneratedRegex(@"(?<=\n)\n.*:\n(?!  )")]
    private static partial Regex EmptyGroup();
}
