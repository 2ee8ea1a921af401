using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.Server;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet;

/// <summary>The <c>kubelet</c> command. Containers keep running after it exits.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class KubeletCommand
{
    /// <summary>Runs a kubelet on this machine until <paramref name="stopping"/> is cancelled.</summary>
    /// <returns>The exit code; 1 if the kubelet could not start.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        if (Platform.IsLinux)
        {
            return await RunAsync(args, NodeHost.Machine, time, seed, logs, output, stopping);
        }

        output.WriteLine("kubelet: containers need Linux; for nodes without them: kapell simulated-nodes");
        return 1;
    }

    /// <summary>
    /// Runs a kubelet on the given host until <paramref name="stopping"/> is cancelled. With a <see cref="Simulation.SimulatedNode"/> it
    /// needs no container runtime and no privileges.
    /// </summary>
    /// <returns>The exit code; 1 if the kubelet could not start.</returns>
    [SupportedOSPlatform("linux")]
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, NodeHost host, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output,
        CancellationToken stopping)
    {
        KubeletFlags flags = new();
        try
        {
            KubeletOptions options = flags.Parse(args);
            if ((flags.HelpWanted ? flags.Help() : flags.Common.Answer) is { } answer)
            {
                output.Write(answer);
                return 0;
            }

            flags.Common.Start(logs);

            await new KubeletRun(flags, host, time, new Prng(seed), logs).RunAsync(options, stopping);
            return 0;
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            return 0; // The kubelet was stopped during startup.
        }
        catch (FlagException e)
        {
            output.WriteLine($"kubelet: {e.Message}; see kubelet --help");
        }
        catch (Exception e) when (e is KubeconfigException or KubeletStartException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine("kubelet: " + e.Message);
        }

        return 1;
    }
}
