using System.Diagnostics;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// <c>--detach</c> of <c>up</c> and <c>join</c>: runs the command again in its own session, and shows its output until the node is Ready or
/// the process exits.
/// </summary>
internal static class Detached
{
    public const int Interrupted = 130; // as a shell reports SIGINT

    public static async Task<int> RunAsync(string command, ClusterOptions options, IReadOnlyList<string> args, TimeProvider time,
        TextWriter output)
    {
        ClusterLayout layout = new(options.DataDir);
        if (InstanceLock.Holder(layout) is { } holder)
        {
            throw new UpException($"another kapell (process {holder}) runs on {layout.DataDir}",
                $"stop it with: kapell down --data-dir {ShellText.Quote(layout.DataDir)}; or choose another folder with --data-dir");
        }

        Progress.OfProcess?.Start();
        Directory.CreateDirectory(layout.Logs);
        File.Delete(layout.ReadyFile);
        Daemon server = new NodeDaemons(layout).Server;
        long begin = Begin(server);
        using Process child = server.Start([Environment.ProcessPath!, command, .. WithoutFlag(args)]);

        // The terminal's Ctrl-C does not reach another session. A second one ends both processes at once.
        int interrupts = 0;
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, context =>
        {
            context.Cancel = Interlocked.Increment(ref interrupts) == 1;
            Signals.Send(child.Id, Signals.Terminate);
        });
        using FileStream shown = new(server.LogFile, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        shown.Position = begin;
        using StreamReader lines = new(shown);
        while (true)
        {
            bool ended = child.HasExited;
            bool ready = IsReady(layout, child.Id);
            output.Write(await lines.ReadToEndAsync());
            if (Volatile.Read(ref interrupts) > 0)
            {
                output.WriteLine("interrupted: the start ends");
                await child.WaitForExitAsync();
                return Interrupted;
            }

            if (ready && ReadyState.Read(layout.ReadyFile)?.DownWorkers is { } down)
            {
                output.WriteLine($"the cluster runs without {string.Join(", ", down)}, and keeps trying\n"
                    + $"  next: kapell status --data-dir {ShellText.Quote(layout.DataDir)}");
                return 1;
            }

            if (ready)
            {
                return 0;
            }

            if (IsWaiting(layout, child.Id) && !layout.Record.Read().HasPeers())
            {
                output.WriteLine("it is not ready, and goes on in the background\n"
                    + $"  next: kapell status --data-dir {ShellText.Quote(layout.DataDir)} shows what it waits for");
                return 1;
            }

            if (IsWaiting(layout, child.Id))
            {
                output.WriteLine($"it goes on in the background, and is ready as soon as there is a majority\n  next: start the other "
                    + $"servers; kapell status --data-dir {ShellText.Quote(layout.DataDir)} shows the progress");
                return 0;
            }

            if (ended)
            {
                return child.ExitCode == 0 ? 1 : child.ExitCode;
            }

            await Task.Delay(TimeSpan.FromMilliseconds(50), time);
        }
    }

    public static string[] WithoutFlag(IEnumerable<string> args) =>
        [.. args.Where(static a => a is not ("--detach" or "-detach" or "--detach=true" or "-detach=true"))];

    /// <summary>
    /// Returns the log offset at which this start's output begins. Earlier output is kept, because it may explain a restart.
    /// </summary>
    internal static long Begin(Daemon server)
    {
        server.TrimLog();
        using FileStream file = UnsyncedFile.Append(server.LogFile);
        return file.Position;
    }

    /// <summary>True while the process waits for a majority of the servers, or for a person.</summary>
    public static bool IsWaiting(ClusterLayout layout, int pid)
    {
        try
        {
            return File.Exists(layout.WaitingFile)
                && File.ReadLines(layout.WaitingFile).FirstOrDefault() == pid.ToString(System.Globalization.CultureInfo.InvariantCulture);
        }
        catch (FileNotFoundException)
        {
            return false; // the wait has just ended
        }
    }

    /// <summary>True once the process has brought the cluster or node up.</summary>
    public static bool IsReady(ClusterLayout layout, int pid)
    {
        try
        {
            return ReadyState.Read(layout.ReadyFile)?.Pid == pid;
        }
        catch (UpException)
        {
            return false; // the file is being written
        }
    }
}
