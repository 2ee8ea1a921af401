using Kapell.Base;
using Kapell.Client;
using Kapell.Story.History;
using Kapell.Story.Serving;
using Kapell.Story.Watching;
using Microsoft.Extensions.Logging;

namespace Kapell.Story;

/// <summary><c>kapell story</c>: records the history of the cluster's objects, and serves it to the API server.</summary>
internal static class StoryCommand
{
    /// <summary>Runs the recorder until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        _ = seed; // this command uses no randomness
        FlagSet flags = new("kapell story",
            "Keeps what changed in the cluster, who changed it, and every object's earlier states. The API server answers from it.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Kubeconfig of a user who may read all resources.");
        FlagValue<string> folder = flags.String("history-dir", "", "Folder of the history.");
        FlagValue<string> socket = flags.String("socket", "", "Unix socket that answers the API server (its flag --history-socket).");
        FlagValue<string> servers = flags.String("servers-file", "",
            "File with the address and port of each API server of the cluster. Each is asked who made its writes.");
        FlagValue<TimeSpan> age = flags.Duration("keep", HistoryLimits.Usual.Age, "For how long the history is kept.");
        FlagValue<int> megabytes = flags.Int("max-megabytes", (int)(HistoryLimits.Usual.Bytes >> 20),
            "Size limit of the history; the oldest files are deleted first.");
        flags.Examples.Add("kapell story --kubeconfig=admin.conf --history-dir=/var/lib/history --socket=/run/history.sock");
        try
        {
            flags.ParseFlagsOnly(args);
            if (flags.HelpWanted)
            {
                output.Write(flags.Help());
                return 0;
            }

            foreach (string needed in (string[])["kubeconfig", "history-dir", "socket"])
            {
                _ = flags.WasSet(needed) ? "" : throw new FlagException($"--{needed} is missing");
            }

            HistoryFolder history = new(folder.Value,
                HistoryLimits.Usual with { Age = age.Value, Bytes = (long)megabytes.Value << 20 }, time);
            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-story"), time, logs);
            using WriterLookups writers = new(client, servers.Value, time);
            await RunAsync(client, history, writers, socket.Value, time, logs.CreateLogger("Kapell.Story"), stopping);
            return 0;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine($"kapell story: {e.Message}\n  next: kapell story --help");
            return 2;
        }
    }

    private static async Task RunAsync(KubeClient client, HistoryFolder history, WriterLookups writers, string socket, TimeProvider time,
        ILogger log,
        CancellationToken stopping)
    {
        history.Load();
        await using StoryServer server = await StoryServer.StartAsync(socket, history, time, stopping);
        try
        {
            await new Watchers(client, history, writers, time, log).RunAsync(stopping);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Cancellation is the normal shutdown.
        }
        finally
        {
            history.Flush(all: true);
        }
    }
}
