using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;

namespace Kapell.Cli.Settings;

/// <summary>
/// Adds the flags of the chosen cluster to suggested commands. Servers and libraries word those, and cannot know how the user chose.
/// Each flag is null if the bare command already reaches that cluster.
/// </summary>
/// <param name="OfFolder">The flag for commands that work on a data folder.</param>
/// <param name="OfClient">The flags for commands that call the API server.</param>
internal sealed partial record ClusterHints(string? OfFolder, string? OfClient, string? OfKubectl)
{
    private static readonly AsyncLocal<StrongBox<ClusterHints?>> OfCommand = new();

    /// <summary>Opens the scope of one command, so that its caller sees the choice when it prints an error.</summary>
    public static void Begin() => OfCommand.Value = new();

    public static string Address(string text) => OfCommand.Value?.Value?.AddTo(text) ?? text;

    public static Action<string> Printer(TextWriter output) => line => output.WriteLine(Address(line));

    public void Use() => OfCommand.Value?.Value = this;

    public string AddTo(string text) => string.Join('\n', text.Split('\n').Select(AddToLine));

    private string AddToLine(string line)
    {
        string WithFlag(Match command, string part)
        {
            bool isHere = Here().IsMatch(part[..command.Index]);
            string? flag = command.Value switch
            {
                "kubectl" => OfKubectl,
                _ when command.Groups["client"].Success => OfClient,
                _ when !isHere && OtherMachine().IsMatch(line) => null,
                "kapell up" when OfFolder is not null && OfFolder == OfKubectl => "--data-dir ITS_FOLDER", // up takes no kubeconfig
                _ => OfFolder,
            };
            return flag is null ? command.Value : $"{command.Value} {flag}";
        }

        return string.Join(';', line.Split(';')
            .Select(part => Addressed().IsMatch(part) ? part : Command().Replace(part, command => WithFlag(command, part))));
    }

    [GeneratedRegex(@"(?<![\w/-])(kapell ((?<client>why|changes|at|console|cluster \w+)|up|down|status|config|logs|report|invite|kubeconfig"
        + @"|upgrade|remove|recover|restore|images (list|rm|prune)|certificates( rotate-authority)?|backup [\w-]+)(?![\w-]| on )"
        + @"|kubectl(?= (-n|annotate|api-resources|apply|auth|certificate|cordon|create|debug|delete|describe|drain|edit|events|exec|expose"
        + @"|get|label|logs|patch|port-forward|replace|rollout|run|scale|set|taint|top|uncordon|wait)\b))")]
    private static partial Regex Command();

    [GeneratedRegex(@"--(name|data-dir|kubeconfig|context|help)\b|in the old cluster")]
    private static partial Regex Addressed();

    [GeneratedRegex(@"\b(there\b(?! is| are)|[Oo]n (a|another|each|its|one|that|the) )")]
    private static partial Regex OtherMachine();

    [GeneratedRegex(@"\bhere: ")]
    private static partial Regex Here();
}
