using System.Globalization;
using System.Text.Json;
using Kapell.Network.Proxy;

namespace Kapell.Network.Routes;

/// <summary>Reads and changes the machine's network devices and routes by running <c>ip</c> and <c>bridge</c>.</summary>
internal static class IpProgram
{
    private const string Failed = "Command failed -:";

    /// <summary>Runs a <c>show</c> command and returns its JSON output.</summary>
    /// <exception cref="RulesetException">The command failed or printed invalid JSON.</exception>
    public static async Task<JsonElement> ShowAsync(string program, string arguments, CancellationToken cancellation)
    {
        (int code, string output,
            string errors) = await MachineProgram.RunAsync(program, ["-json", .. arguments.Split(' ')], "", cancellation);
        if (code != 0)
        {
            throw new RulesetException($"{program} {arguments}: {errors.Trim()}");
        }

        try
        {
            using JsonDocument json = JsonDocument.Parse(string.IsNullOrWhiteSpace(output) ? "[]" : output);
            return json.RootElement.Clone();
        }
        catch (JsonException e)
        {
            throw new RulesetException(
                $"{program} {arguments} printed invalid JSON ({e.Message}); next: install iproute2 5.0 or later");
        }
    }

    /// <summary>Runs commands in batch mode, and continues after a failed one.</summary>
    /// <returns>The zero-based index and the error of each failed command.</returns>
    public static async Task<IReadOnlyList<(int Line, string Why)>> RunAsync(string program, IReadOnlyList<string> lines,
        CancellationToken cancellation)
    {
        if (lines.Count == 0)
        {
            return [];
        }

        (int code, _, string errors) = await MachineProgram.RunAsync(program, ["-force", "-batch", "-"], string.Join('\n', lines) + "\n",
            cancellation);
        return code == 0 ? [] : Failures(errors);
    }

    /// <summary>Parses the stderr of a batch, where each error precedes a "Command failed" line with the line number.</summary>
    internal static IReadOnlyList<(int Line, string Why)> Failures(string said)
    {
        List<(int, string)> failures = [];
        List<string> why = [];
        foreach (string line in said.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            if (line.StartsWith(Failed, StringComparison.Ordinal)
                && int.TryParse(line.AsSpan(Failed.Length), NumberStyles.None, CultureInfo.InvariantCulture, out int number))
            {
                failures.Add((number - 1, string.Join("; ", why)));
                why.Clear();
            }
            else
            {
                why.Add(line.Replace("Error: ", "", StringComparison.Ordinal).Replace("RTNETLINK answers: ", "", StringComparison.Ordinal)
                    .TrimEnd('.'));
            }
        }

        return failures.Count == 0 && why.Count > 0 ? [(0, string.Join("; ", why))] : failures;
    }
}
