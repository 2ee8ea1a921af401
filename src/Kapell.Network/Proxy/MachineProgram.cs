using System.ComponentModel;
using System.Diagnostics;

namespace Kapell.Network.Proxy;

/// <summary>Runs a host program to completion and captures its output.</summary>
internal static class MachineProgram
{
    /// <exception cref="RulesetException">The program cannot be started.</exception>
    public static async Task<(int Code, string Output, string Errors)> RunAsync(string program, IReadOnlyList<string> arguments,
        string input, CancellationToken cancellation)
    {
        ProcessStartInfo start = new(program, arguments) { RedirectStandardInput = true, RedirectStandardError = true,
            RedirectStandardOutput = true };
        try
        {
            using Process process = Process.Start(start)!;
            Task<string> errors = process.StandardError.ReadToEndAsync(cancellation);
            Task<string> output = process.StandardOutput.ReadToEndAsync(cancellation);
            try
            {
                await process.StandardInput.WriteAsync(input.AsMemory(), cancellation);
                process.StandardInput.Close();
            }
            catch (IOException)
            {
                // The program exited before reading all input; its exit code and stderr give the reason.
            }

            await process.WaitForExitAsync(cancellation);
            return (process.ExitCode, await output, await errors);
        }
        catch (Win32Exception e)
        {
            throw new RulesetException(
                $"{program} cannot be started: {e.Message}; next: {Distribution.Own.CommandFor([PackageOf(program)])}");
        }
    }

    private static string PackageOf(string program) => program switch { "nft" => "nftables", "ip" or "bridge" => "iproute2", _ => program };
}
