using Kapell.Base;
using Kapell.Client;

namespace Kapell.Component;

/// <summary>The command-line life cycle of the small components: parse flags, then run until stopped or until one part ends.</summary>
public static class ComponentCommand
{
    /// <summary>Parses the flags, then prints the help or runs the component.</summary>
    /// <returns>The exit code: 0, or 2 after an error in the flags, the kubeconfig or I/O.</returns>
    public static async Task<int> RunAsync(FlagSet flags, IReadOnlyList<string> args, TextWriter output, Func<Task> run)
    {
        try
        {
            flags.ParseFlagsOnly(args);
            await (flags.HelpWanted ? output.WriteAsync(flags.Help()) : run());
            return 0;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or IOException or UnauthorizedAccessException)
        {
            await output.WriteLineAsync($"{flags.Program}: {e.Message}\n  next: {flags.Program} --help");
            return 2;
        }
    }

    /// <summary>
    /// Runs the parts concurrently. When the first one ends, the others are canceled and its exception, if any, is rethrown.
    /// </summary>
    public static async Task RunPartsAsync(CancellationToken stopping, params IReadOnlyList<Func<CancellationToken, Task>> parts)
    {
        try
        {
            await Supervisor.RunAsync(parts, stopping);
        }
        catch (Exception) when (stopping.IsCancellationRequested)
        {
            // These components save nothing when they stop, so an error now only follows from the stop.
        }
    }
}
