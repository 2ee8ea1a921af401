using System.ComponentModel;
using System.Diagnostics;
using Kapell.Storage;

namespace Kapell.Network.Proxy;

/// <summary>Runs the host's network tools. The error for a missing one names its package.</summary>
internal static class MachineProgram
{
    private const int InputPerSecond = 10_000; // characters; nft loads the rules of a large cluster many times faster

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    /// <exception cref="RulesetException">The program cannot be started, or hangs.</exception>
    public static async Task<ProcessResult> RunAsync(
        string program, IReadOnlyList<string> arguments, string input, CancellationToken cancellation)
    {
        try
        {
            using Process process = ChildProcess.Start(program, arguments);
            return await ChildProcess.FinishAsync(
                process, input, Limit + TimeSpan.FromSeconds(input.Length / InputPerSecond), cancellation);
        }
        catch (TimeoutException e)
        {
            throw new RulesetException(e.Message);
        }
        catch (Win32Exception e)
        {
            throw new RulesetException(
                $"{program} cannot be started: {e.Message}; next: {Distribution.Own.CommandFor([PackageOf(program)])}");
        }
    }

    private static string PackageOf(string program) => program switch { "nft" => "nftables", "ip" or "bridge" => "iproute2", _ => program };
}
