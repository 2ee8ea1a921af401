using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Component;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Node.Traffic;

/// <summary>
/// <c>kapell traffic</c>: the process that visitors reach. It reads its table and takes over its predecessor's ports as root, and gives up
/// root before it parses the table or accepts a connection. It has no credential for the API server.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed partial class TrafficCommand(IReadOnlyList<string> args, TimeProvider time, ILoggerFactory logs, TextWriter output)
{
    /// <summary>The exit code of a process that has never served.</summary>
    public const int StartFailed = 2;

    /// <summary>The time for a replaced process's streams, and for those of one that is stopped.</summary>
    private static readonly TimeSpan DrainMax = TimeSpan.FromMinutes(5), StopMax = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(20);

    public async Task<int> RunAsync(CancellationToken stopping)
    {
        FlagSet flags = new("kapell traffic ingress|router", "Carries visitors' connections. kapell up starts it when it is needed.");
        FlagValue<string> folder = flags.String("folder", "", "The folder of the table and of the control socket.");
        FlagValue<string> accessLog = flags.String("access-log", "", "The ingress's file with a line for each request.");
        FlagValue<int> port = flags.Int("port", 0, "The router's port.");
        FlagValue<bool> replace = flags.Bool("replace", false, "Take over from a running process, which then drains.");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments is not [TrafficFolder.Ingress or TrafficFolder.Router] || folder.Value.Length == 0)
        {
            throw new FlagException("kapell up starts this command by itself");
        }

        ILogger log = logs.CreateLogger("Kapell.Traffic");
        Launch launch = new(flags.Arguments[0], new TrafficFolder(folder.Value), accessLog.Value, port.Value, replace.Value);
        (IDataPlane Plane, ControlServer Control)? started;
        try
        {
            started = await StartAsync(launch, log, stopping);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            LogNotStarted(log, e.Message);
            return StartFailed;
        }

        if (started is (IDataPlane plane, ControlServer control))
        {
            _ = new MemoryRelease(time, static () => 0) { BusyBytes = 2 << 20 }.RunAsync(stopping);
            await control.RunAsync(stopping);
            LogDraining(log, (stopping.IsCancellationRequested ? StopMax : DrainMax).TotalSeconds);
            using CancellationTokenSource cut = new(DrainMax, time);
            using CancellationTokenRegistration hurry = stopping.Register(() => cut.CancelAfter(StopMax));
            await plane.DrainAsync(cut.Token);
        }

        return 0;
    }

    /// <summary>Tells one build of the running program from another.</summary>
    public static string ProgramStamp()
    {
        using FileStream program = File.OpenRead("/proc/self/exe");
        string[] libraries = RuntimeFeature.IsDynamicCodeSupported ? Directory.GetFiles(AppContext.BaseDirectory, "*.dll") : [];
        DateTime written = libraries.Select(File.GetLastWriteTimeUtc).Append(File.GetLastWriteTimeUtc(program.SafeFileHandle)).Max();
        return $"{program.Length}-{written.Ticks}";
    }

    /// <returns>Null if another process serves, and is not to be replaced.</returns>
    private async Task<(IDataPlane, ControlServer)?> StartAsync(Launch launch, ILogger log, CancellationToken stopping)
    {
        string identity = $"{ProgramStamp()} {Environment.GetEnvironmentVariable(TrafficKeeper.IdentityVariable)}";
        using IDisposable starting = await LockFile.TakeAsync(launch.Folder.StartLock, time, stopping);
        using ControlConnection? predecessor = await ControlConnection.TryOpenAsync(launch.Folder, stopping);
        if (predecessor is not null && !launch.Replaces)
        {
            return null;
        }

        List<Socket> sockets = predecessor is null ? [Listen(launch.Folder)] : await InheritAsync(predecessor, stopping);
        byte[] table = await File.ReadAllBytesAsync(launch.Folder.Table, stopping);
        CappedLog? accessLog = launch.AccessLog.Length > 0 ? new CappedLog(launch.AccessLog) : null;
        bool isIngress = launch.Part == TrafficFolder.Ingress;
        ListeningSockets ports = new(sockets[1..], new TrafficAccount(isIngress ? TrafficAccount.OfIngress : TrafficAccount.OfRouter).Bind);

        // An eighth is for the buffers of transfers, a quarter for the table, and the rest for its successor and for garbage.
        long memory = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        TrafficBudget budget = TrafficBudget.Of(memory / 2);
        IDataPlane plane = isIngress
            ? TrafficProcesses.IngressPlane(ports.Open, budget, accessLog is null ? null : accessLog.Write, time, log)
            : TrafficProcesses.RouterPlane(ports.Open, budget, launch.Port, e => Fail(log, e), time);
        if (table.Length > 0)
        {
            await plane.ApplyAsync(table, stopping);
        }

        ports.CloseUnclaimed();
        if (predecessor is not null)
        {
            await predecessor.AskAsync(ControlMessage.Drain, [], stopping).WaitAsync(AnswerMax, time, stopping);
        }

        RefusalWatch refusals = new(budget, memory, time);
        _ = refusals.RunAsync(stopping);
        return (plane, new ControlServer(sockets[0], plane, ports, identity, () => output.WriteLine("no server"), refusals, time));
    }

    private static Socket Listen(TrafficFolder folder)
    {
        File.Delete(folder.Socket); // No process listens on it.
        Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.Bind(new UnixDomainSocketEndPoint(folder.Socket));
        socket.Listen();
        return socket;
    }

    private static async Task<List<Socket>> InheritAsync(ControlConnection predecessor, CancellationToken stopping)
    {
        await predecessor.SendAsync(ControlMessage.Sockets, [], stopping);
        return SocketPassing.Receive(predecessor.Socket);
    }

    private static void Fail(ILogger log, Exception e)
    {
        LogFailed(log, e);
        Signals.ExitAtOnce(1);
    }

    [LoggerMessage(50, LogLevel.Error, "the traffic process cannot start: {Why}")]
    private static partial void LogNotStarted(ILogger log, string why);

    [LoggerMessage(51, LogLevel.Information, "this process takes no more connections, and gives the open ones {Seconds} s")]
    private static partial void LogDraining(ILogger log, double seconds);

    [LoggerMessage(52, LogLevel.Error, "the traffic process has failed, and is started again")]
    private static partial void LogFailed(ILogger log, Exception e);

    private sealed record Launch(string Part, TrafficFolder Folder, string AccessLog, int Port, bool Replaces);
}
