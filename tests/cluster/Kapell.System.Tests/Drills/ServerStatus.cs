using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary>The report of <c>kapell status</c> on a server.</summary>
internal sealed class ServerStatus(TestProcess.Outcome outcome)
{
    // A command that fails before it has a report prints only an error.
    private readonly JsonElement _report = JsonElement.Parse(outcome.Output.Length > 0 ? outcome.Output : "{}");

    public bool IsHealthy => outcome.ExitCode == 0 && _report.Text("state") == "healthy";

    public bool IsUnhealthy => outcome.ExitCode == 1 && _report.Text("state") == "unhealthy";

    /// <summary>The store's members by name; none unless all of them vote.</summary>
    public IEnumerable<string> Voters => Lines("servers").Where(static line => line.EndsWith(" vote", StringComparison.Ordinal))
        .SelectMany(static line => Regex.Matches(line, @"server\d")).Select(static name => name.Value).Order();

    /// <summary>The first command of each <c>next:</c> line of a failing item. An earlier release marks no item as healthy.</summary>
    public IEnumerable<string> Advice => _report.Items("items").Where(item => !IsHealthy && !item.Bool("healthy"))
        .SelectMany(static item => Regex.Matches(item.Text("text"), "(?m)^  next: ((kapell|kubectl) .*?)(; |$)"))
        .Select(static next => next.Groups[1].Value.Trim())
        .Where(static command => !command.StartsWith("kapell status", StringComparison.Ordinal)); // A look mends nothing.

    public static async Task<ServerStatus> ReadAsync(Shell server) => new(await server.TryAsync("kapell status -o json"));

    public static Task<ServerStatus> UntilAsync(Shell server, Func<ServerStatus, bool> holds, string what) =>
        Wait.ForAsync(() => ReadAsync(server), holds, within: 3 * Wait.Deadline, what: what);

    public bool Says(string part, string pattern) => Lines(part).Any(line => Regex.IsMatch(line, pattern));

    /// <summary>Leaves out the routine lines, because CI's summary cuts a long message.</summary>
    public override string ToString() => outcome.Errors + _report.Text("state") + string.Concat(_report.Items("items")
        .Select(static item => $" | {item.Text("part")} {item.Text("text")}")
        .Where(static line => !Regex.IsMatch(line, @"^ \| (kapell|certs|backup|images) (?!fails:)")));

    private IEnumerable<string> Lines(string part) =>
        _report.Items("items").Where(item => item.Text("part") == part).Select(static item => item.Text("text"));
}
