using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Network.Ingress;
using Kapell.Storage;
using Kapell.Transport.Traffic;

namespace Kapell.Node.Traffic;

/// <summary>The server's end of a traffic process. It adopts one of the same program and flags, and replaces any other.</summary>
/// <param name="flags">The settings that only a new process can take.</param>
[SupportedOSPlatform("linux")]
internal sealed class TrafficProcess(
    TrafficKeeper keeper, IReadOnlyList<string> flags, long memoryBytes, TimeProvider time, TextWriter output) : ITrafficProcess
{
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(90), StartMax = TimeSpan.FromSeconds(45);
    private static readonly TimeSpan RestartMax = TimeSpan.FromSeconds(10), LookEvery = TimeSpan.FromMilliseconds(25);

    /// <summary>A flooded process answers late, and a restart would only cut its visitors.</summary>
    public static readonly TimeSpan BusyMax = TimeSpan.FromSeconds(15);

    private readonly string _stamp = TrafficCommand.ProgramStamp(), _settings = $"{memoryBytes} {string.Join(' ', flags)}";

    /// <summary>Marks the processes that this server has started. They may run a program that was installed after its own start.</summary>
    private readonly string _starter = $"{Guid.NewGuid()}";

    public bool HasTable => File.Exists(keeper.Folder.Table);

    public long MemoryBytes => memoryBytes;

    public string? Fault { get; set; }

    public static TrafficProcesses Of(ClusterOptions options, TimeProvider time, TextWriter output)
    {
        ClusterLayout layout = new(options.DataDir);
        long memory = options.IngressMemoryBytes ?? IngressFlags.UsualMemoryBytes;
        string[] ofIngress = options.IngressAccessLog ? [$"--access-log={Path.Combine(layout.Logs, "access.log")}"] : [];
        return new TrafficProcesses(
            new TrafficProcess(new TrafficKeeper(layout, TrafficFolder.Ingress, time), ofIngress, memory, time, output),
            new TrafficProcess(
                new TrafficKeeper(layout, TrafficFolder.Router, time), [$"--port={options.HostingPort}"], memory, time, output));
    }

    public async Task<byte[]> ApplyAsync(byte[] table, CancellationToken cancellation)
    {
        // The former program may know no traffic process, and would then not start beside one that has its port.
        while (!HasTable && keeper.IsOnTrial)
        {
            await time.DelayAsync(4 * LookEvery, cancellation);
        }

        using CancellationTokenSource late = new(AnswerMax, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            // A process that cannot be replaced, or restarted, still gets the table, so that a new guard acts.
            string? fault = await SaveOrForgetAsync(table, either.Token) ?? await EnsureCurrentAsync(either.Token);
            using ControlConnection connection = await ControlConnection.TryOpenAsync(keeper.Folder, either.Token)
                ?? throw new IOException(fault ?? "the traffic process has ended");
            byte[] report = await connection.AskAsync(ControlMessage.Table, table, either.Token);
            if (fault is not null)
            {
                throw new IOException(fault);
            }

            return report;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            await keeper.KillAsync(cancellation);
            throw new IOException($"the traffic process has not answered within {AnswerMax.TotalSeconds} s, and was killed");
        }
    }

    public async Task<bool> TryAmendAsync(byte[] change, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(BusyMax, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            using ControlConnection? connection = await ControlConnection.TryOpenAsync(keeper.Folder, either.Token);
            if (connection is null || !HasTable)
            {
                return false;
            }

            await using (FileStream saved = UnsyncedFile.Append(keeper.Folder.Table, DurableFile.Private))
            {
                saved.Write(change);
            }

            await connection.AskAsync(ControlMessage.Table, change, either.Token);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException || late.IsCancellationRequested)
        {
            return false; // The whole table meets the same fault, and reports it.
        }
    }

    /// <summary>Kills a frozen process meanwhile. That ends the wait, and the caller's next table starts a new one.</summary>
    public async Task<byte[]?> NextNewsAsync(CancellationToken cancellation)
    {
        DaemonWatch watch = new(keeper.Daemon, AnswersAsync, static _ => Task.CompletedTask, time, output);
        using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        async Task WatchAsync()
        {
            while (true)
            {
                await time.DelayAsync(DaemonWatch.Period, over.Token);
                await watch.StepAsync(over.Token);
            }
        }

        Task watching = WatchAsync();
        try
        {
            return await TryAskAsync(ControlMessage.News, cancellation);
        }
        finally
        {
            await over.CancelAsync();
            await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // it ends only by the cancellation
        }
    }

    public Task StopAsync(CancellationToken cancellation) => keeper.StopAsync(cancellation);

    /// <summary>Saves the table, or else empties the saved one: a restart from that would bring back what has been revoked.</summary>
    /// <inheritdoc cref="Save"/>
    private async Task<string?> SaveOrForgetAsync(byte[] table, CancellationToken cancellation)
    {
        string? fault = Save(table);
        if (fault is null || !HasTable)
        {
            return fault;
        }

        try
        {
            UnsyncedFile.Write(keeper.Folder.Table, [], DurableFile.Private);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            await keeper.KillAsync(cancellation);
            return $"{fault}; the traffic process is stopped, because its outdated table cannot be emptied: {e.Message}";
        }

        return Save(table); // The former table's room may be enough.
    }

    /// <returns>The reason why the table is not saved; null if it is.</returns>
    private string? Save(byte[] table)
    {
        try
        {
            Directory.CreateDirectory(keeper.Folder.Root, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
            UnsyncedFile.Replace(keeper.Folder.Table, table);
            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return $"the table cannot be saved for a restart: {e.Message}";
        }
    }

    /// <returns>The reason why no process of this program and these flags serves; null if one does.</returns>
    private async Task<string?> EnsureCurrentAsync(CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        bool? isCurrent;
        while ((isCurrent = await IsCurrentAsync(cancellation)) is null && time.GetElapsedTime(began) < RestartMax
            && keeper.Daemon.Find() is not null)
        {
            await time.DelayAsync(4 * LookEvery, cancellation); // Its shell starts it again.
        }

        if (isCurrent == true)
        {
            return null;
        }

        if (isCurrent is null)
        {
            await keeper.KillAsync(cancellation); // a shell whose process keeps failing
        }

        using Process shell = await keeper.StartAsync(flags, memoryBytes, $"{_settings}\n{_starter}");
        while (await IsCurrentAsync(cancellation) != true)
        {
            if (time.GetElapsedTime(began) > RestartMax + StartMax)
            {
                Signals.Send(-shell.Id, Signals.Kill); // only this process group: a predecessor goes on serving
                return $"the traffic process has not started within {StartMax.TotalSeconds} s";
            }

            if (shell.HasExited)
            {
                return $"the traffic process has not started: {File.ReadLines(keeper.Daemon.LogFile).LastOrDefault()}";
            }

            await time.DelayAsync(LookEvery, cancellation);
        }

        return null;
    }

    private async Task<bool> AnswersAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<byte[]?> asking = TryAskAsync(ControlMessage.Identify, over.Token);
        await Task.WhenAny(asking, time.DelayAsync(DaemonWatch.Period, over.Token));
        if (!asking.IsCompleted && !keeper.Daemon.IsSuspended())
        {
            await Task.WhenAny(asking, time.DelayAsync(BusyMax, over.Token));
        }

        bool answers = asking.IsCompletedSuccessfully && await asking is not null;
        await over.CancelAsync();
        cancellation.ThrowIfCancellationRequested();
        return answers;
    }

    /// <returns>Null if no process answers.</returns>
    private async Task<bool?> IsCurrentAsync(CancellationToken cancellation)
    {
        if (await TryAskAsync(ControlMessage.Identify, cancellation) is not { } identity)
        {
            return null;
        }

        string[] lines = Encoding.UTF8.GetString(identity).Split('\n');
        return lines[0] == $"{_stamp} {_settings}" || lines[^1] == _starter;
    }

    /// <returns>Null if no process listens, or it ends before its answer.</returns>
    private async Task<byte[]?> TryAskAsync(ControlMessage request, CancellationToken cancellation)
    {
        using ControlConnection? connection = await ControlConnection.TryOpenAsync(keeper.Folder, cancellation);
        try
        {
            return connection is null ? null : await connection.AskAsync(request, [], cancellation);
        }
        catch (IOException)
        {
            return null;
        }
    }
}
