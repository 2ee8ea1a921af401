using System.Globalization;
using System.Reflection;
using Kapell.Sim.Hosted;
using Kapell.Sim.Life;
using Kapell.Sim.Quorum;
using Kapell.Sim.World;

namespace Kapell.Sim;

/// <summary>
/// Runs the simulator with <c>--hours H</c>, <c>--seeds FIRST COUNT</c>, <c>--seed S</c> or <c>--trace S</c> (which prints every event).
/// Each seed runs a store, one with bit flips, a cluster's life, Consul's membership and the manager of hosted clusters; after
/// <c>--store</c>, <c>--flips</c>, <c>--life</c>, <c>--consul</c> or <c>--hosting</c> only that. Any other arguments run the xUnit tests.
/// </summary>
internal static class Program
{
    private static string? s_only;

    public static int Main(string[] args) => args switch
    {
        ["--store" or "--flips" or "--life" or "--consul" or "--hosting", .. string[] rest] => RunOnly(args[0], rest),
        ["--hours", string hours] => RunHours(double.Parse(hours, CultureInfo.InvariantCulture)),
        ["--seeds", string first,
            string count] => RunSeeds(ulong.Parse(first, CultureInfo.InvariantCulture), ulong.Parse(count, CultureInfo.InvariantCulture)),
        ["--trace", string seed] => RunSeed(ulong.Parse(seed, CultureInfo.InvariantCulture), verbose: true, Console.WriteLine) ? 0 : 1,
        ["--seed", string seed] => RunSeed(ulong.Parse(seed, CultureInfo.InvariantCulture), verbose: true) ? 0 : 1,
        // "dotnet test" starts a test program as a server of Microsoft.Testing.Platform.
        _ when args.Contains("--server") => Xunit.MicrosoftTestingPlatform.TestPlatformTestFramework
            .RunAsync(args, SelfRegisteredExtensions.AddSelfRegisteredExtensions).GetAwaiter().GetResult(),
        _ => Xunit.Runner.InProc.SystemConsole.ConsoleRunner.Run(args).GetAwaiter().GetResult(),
    };

    private static int RunOnly(string part, string[] args)
    {
        s_only = part;
        return Main(args);
    }

    private static int RunHours(double hours)
    {
        long begun = TimeProvider.System.GetTimestamp();
        ulong first = (ulong)TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() * 1000;
        ulong runs = 0;
        int failures = 0;
        for (; TimeProvider.System.GetElapsedTime(begun).TotalHours < hours; runs++)
        {
            failures += RunSeed(first + runs, verbose: runs % 100 == 0) ? 0 : 1;
        }

        Console.WriteLine($"{runs} runs from seed {first}, {failures} failures, commit {Commit}");
        return failures == 0 ? 0 : 1;
    }

    private static int RunSeeds(ulong first, ulong count)
    {
        int failures = 0;
        for (ulong seed = first; seed < first + count; seed++)
        {
            failures += RunSeed(seed, verbose: false) ? 0 : 1;
        }

        Console.WriteLine($"{count} runs from seed {first}, {failures} failures, commit {Commit}");
        return failures == 0 ? 0 : 1;
    }

    private static bool RunSeed(ulong seed, bool verbose, Action<string>? trace = null)
    {
        try
        {
            string story = s_only is null or "--store" ? $"{RandomRun.Of(seed, trace: trace)}" : $"seed={seed}";
            if (s_only is null or "--flips")
            {
                story += $" flips={BitFlipRun.Of(seed, trace)}";
            }

            if (s_only is null or "--life")
            {
                story += $" epochs={LifeRun.Of(seed, trace: trace)} clock-jumps={ClockRun.Of(seed)} refused-as-full={QuotaRun.Of(seed)}";
            }

            if (s_only is null or "--consul")
            {
                story += $" consul-steps={QuorumRun.Of(seed, trace: trace)}";
            }

            if (s_only is null or "--hosting")
            {
                story += $" hosted-writes={HostingRun.Of(seed, trace: trace)}";
            }

            if (verbose)
            {
                Console.WriteLine(story);
            }

            return true;
        }
        catch (SimulationFailedException e)
        {
            Console.WriteLine($"FAILED commit={Commit} {e}");
            return false;
        }
    }

    private static string Commit =>
        Assembly.GetExecutingAssembly().GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "unknown";
}
