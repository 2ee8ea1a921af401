using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A command that prints one line for each check, beginning with <c>ok</c>, <c>not ok</c> or <c>skip</c>.</summary>
/// <param name="Ending">A regular expression for the start of a line that only a complete run prints.</param>
internal sealed record Script(string Ending, string Program, params string[] Arguments)
{
    private const int LinesAfterFailure = 8;

    public static TimeSpan DefaultLimit { get; } = TimeSpan.FromMinutes(30);

    /// <summary>The time after which the script gets SIGTERM. It then has 30 s to clean up.</summary>
    public TimeSpan Limit { get; init; } = DefaultLimit;

    /// <summary>A script of <c>tests/system</c>. The one named <c>pod-specs</c> ends with "pod specs done".</summary>
    public static Script Named(string name, params string[] arguments) =>
        new($"{name.Replace('-', ' ')} done", $"tests/system/{name}", arguments);

    public static Script Fuzz(params string[] arguments) =>
        new("ok nothing was found", Programs.Built("tests/etcd/Kapell.Fuzz", "Kapell.Fuzz"), arguments);

    public static Script Chaos(params string[] arguments) =>
        new("memory", Programs.Built("tests/kubernetes/Kapell.Chaos", "Kapell.Chaos"), [.. arguments, "--program", Programs.Kapell]);

    public static Script RealFaults(params string[] arguments) =>
        new("ok writes|skip ", "tests/system/real-faults", [.. arguments, "--gap-max", "5000", "--program", Programs.Kapell]);

    /// <summary>Runs the script in a network of its own, where its fixed ports are free.</summary>
    public Task RunIsolatedAsync()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        return new Script(Ending, "tests/system/isolated", [Program, .. Arguments]) { Limit = Limit }.RunAsync();
    }

    /// <summary>Runs the script as the current test. Kapell.TestReport counts its checks and skips from the test's output.</summary>
    public async Task RunAsync()
    {
        (string[] lines, string? fault) = await ExecuteAsync();
        ITestOutputHelper output = TestContext.Current.TestOutputHelper!;
        output.WriteLine($"$ {Program} {string.Join(' ', Arguments)}");
        output.WriteLine(string.Join('\n', lines));
        if (fault is not null)
        {
            Assert.Fail(fault);
        }

        Assert.SkipUnless(lines.Any(IsPass), string.Join("; ", lines.Where(IsSkip)));
    }

    /// <summary>Returns the script's output, and why it failed, if it did.</summary>
    public async Task<(string[] Lines, string? Fault)> ExecuteAsync()
    {
        long seconds = (long)RunLimit.Shorten(Limit).TotalSeconds;

        // timeout signals the script's whole process group. setsid puts the script into its own scheduler autogroup, which has the
        // CPU weight of a lab's control group. Otherwise all scripts together would have the weight of one lab.
        await using TestProcess process = TestProcess.Start(
            "setsid",
            ["timeout", "--kill-after=30", $"{seconds}", Program, .. Arguments],
            Variables(),
            Checkout.Root,
            TestContext.Current.TestMethod?.MethodName);
        int code = await process.ExitCodeAsync(TimeSpan.FromSeconds(seconds) + Wait.Deadline);
        string[] lines = File.ReadAllLines(process.LogFile);
        List<string> faults = [.. FailedChecks(lines)];
        if (code is 124 or 137)
        {
            faults.Insert(0, $"killed; its limit was {seconds} s. {process.Tail}");
        }
        else if (!lines.Any(line => Regex.IsMatch(line, $"^({Ending})")))
        {
            faults.Add($"did not come to its end. {process.Tail}");
        }
        else if (code != 0 && faults.Count == 0)
        {
            faults.Add($"ended with {code}. {process.Tail}");
        }
        else if (faults.Count == 0 && !lines.Any(static line => IsPass(line) || IsSkip(line)))
        {
            faults.Add($"checked nothing. {process.Tail}");
        }

        return (lines, faults.Count > 0 ? string.Join('\n', faults) : null);
    }

    private static bool IsPass(string line) => line.StartsWith("ok ", StringComparison.Ordinal);

    private static bool IsFailure(string line) => line.StartsWith("not ok ", StringComparison.Ordinal);

    private static bool IsSkip(string line) => line.StartsWith("skip ", StringComparison.Ordinal);

    private static IEnumerable<string> FailedChecks(string[] lines) => lines.Index()
        .Where(static line => IsFailure(line.Item))
        .SelectMany(failure => lines.Skip(failure.Index + 1).Take(LinesAfterFailure)
            .TakeWhile(static line => !IsPass(line) && !IsFailure(line))
            .Prepend(failure.Item));

    private static Dictionary<string, string?> Variables()
    {
        Dictionary<string, string?> variables = new()
        {
            ["KAPELL_PROGRAM"] = Programs.Kapell,
            ["KAPELL_UPSTREAM"] = Programs.UpstreamFolder,
            ["SUDO_USER"] = null, // or each cluster would put its kubeconfig into that user's home
        };

        // Some scripts run dotnet test themselves, which must not take itself for a part of this run.
        foreach (string name in Environment.GetEnvironmentVariables().Keys)
        {
            if (name.StartsWith("TESTINGPLATFORM_DOTNETTEST", StringComparison.Ordinal))
            {
                variables[name] = null;
            }
        }

        return variables;
    }
}
