using System.Diagnostics;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Machines;

/// <summary>
/// A process in a session of its own, which outlives Ctrl-C and its starter. Any later command adopts it by its PID file and command line.
/// The PID file and the command line must not change, because other releases read them.
/// </summary>
internal sealed record Daemon(string Name, string LogFile)
{
    public const int LogBytesMax = 8 << 20;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20), RecordMax = TimeSpan.FromSeconds(10);

    /// <summary>Null for a daemon of several processes, which are searched in /proc.</summary>
    public string? PidFile { get; init; }

    /// <summary>The part of the command line that proves a process. A start time would seem to change when a laptop sleeps.</summary>
    public string? Signature { get; init; }

    /// <summary>A further proof, for a command line that a process in another mount namespace may have too.</summary>
    public Func<int, bool> IsOwn { get; init; } = static _ => true;

    /// <summary>True if the proofs suffice without the PID file, so that /proc is searched when that file is lost or wrong.</summary>
    public Func<bool> MaySearch { get; init; } = static () => false;

    /// <summary>For a daemon in another PID namespace, the root folder with its /proc. Such a daemon can only be looked at.</summary>
    public string? ForeignRoot { get; init; }

    /// <summary>True if the daemon gets a pipe from its starter as descriptor 3, and one back as descriptor 4.</summary>
    public bool HasPipes { get; init; }

    /// <param name="prepare">Sets the environment or the working folder.</param>
    /// <exception cref="IOException">The PID file cannot be written, so the command has not run.</exception>
    public Process Start(IEnumerable<string> command, Action<ProcessStartInfo>? prepare = null)
    {
        TrimLog();
        string[] line = [.. ShellScript.Command("launch.sh"), LogFile, PidFile ?? "", HasPipes ? "pipes" : "", .. command];
        ProcessStartInfo start = new(line[0], line[1..]) { RedirectStandardInput = HasPipes, RedirectStandardOutput = HasPipes };
        prepare?.Invoke(start);
        Process process = ChildProcess.Start(start);
        bool IsRecorded() => PidFile is null || Read(PidFile) == $"{process.Id}";
        SpinWait.SpinUntil(() => IsRecorded() || process.HasExited, RecordMax);
        if (process.HasExited && !IsRecorded())
        {
            process.Dispose();
            throw new IOException($"{Name} is not started, because {PidFile} cannot be written");
        }

        return process;
    }

    /// <returns>The id of a running process of the daemon; null if there is none.</returns>
    public int? Find() => FindAll() is [int first, ..] ? first : null;

    /// <summary>True if a signal has stopped one of the daemon's processes.</summary>
    public bool IsSuspended() => FindAll().Any(Signals.IsSuspended);

    /// <summary>Signals the daemon's processes, and waits for their end.</summary>
    /// <returns>False if one still runs.</returns>
    public async Task<bool> EndAsync(int signal, TimeSpan within, TimeProvider time, CancellationToken cancellation)
    {
        Check.That(ForeignRoot is null);
        int[] running = FindAll();
        Array.ForEach(running, pid => Signals.Send(pid, signal));

        // Poll /proc, because an adopted process is not a child of this one.
        for (long began = time.GetTimestamp(); running.Any(Signals.IsAlive) && time.GetElapsedTime(began) < within;)
        {
            await Task.Delay(Pause, time, cancellation);
        }

        return !running.Any(Signals.IsAlive);
    }

    /// <summary>Asks the daemon to end, and kills it after the grace period. One that survives both keeps its PID file.</summary>
    public async Task StopAsync(TimeSpan grace, TimeProvider time, CancellationToken cancellation)
    {
        bool wasRunning = Find() is not null;
        await EndAsync(Signals.Terminate, grace, time, cancellation);
        if (await EndAsync(Signals.Kill, grace, time, cancellation) && wasRunning && PidFile is not null)
        {
            File.Delete(PidFile);
        }
    }

    /// <summary>Moves the end of a log that is too long to <c>LOG.1</c>. It truncates the file, which the daemon keeps open.</summary>
    public void TrimLog()
    {
        if (new FileInfo(LogFile) is not { Exists: true, Length: > LogBytesMax })
        {
            return;
        }

        using FileStream log = new(LogFile, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        byte[] newest = new byte[LogBytesMax];
        log.Seek(-LogBytesMax, SeekOrigin.End);
        log.ReadExactly(newest);
        log.SetLength(0); // first, so that a full disk has room for the copy
        UnsyncedFile.Write(LogFile + ".1", newest, OperatingSystem.IsWindows() ? DurableFile.Private : File.GetUnixFileMode(LogFile));
    }

    /// <returns>The trimmed text of a file that comes and goes with a process; empty without the file.</returns>
    public static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file).Trim();
        }
        catch (Exception e) when (e is IOException
            || (e is UnauthorizedAccessException && file.StartsWith("/proc/", StringComparison.Ordinal))) // another user's process
        {
            return "";
        }
    }

    private int[] FindAll()
    {
        Check.That(Signature is { Length: > 0 });
        int[] Proven(IEnumerable<string?> candidates) => [.. candidates.Select(static text => int.TryParse(text, out int pid) ? pid : 0)
            .Where(pid => pid > 0 && Read($"{ForeignRoot}/proc/{pid}/cmdline").Contains(Signature, StringComparison.Ordinal))
            .Where(IsOwn)];
        int[] recorded = PidFile is null ? [] : Proven([Read(PidFile)]);
        bool searches = recorded.Length == 0 && (PidFile is null || MaySearch());
        return searches ? Proven(Directory.GetDirectories("/proc").Select(Path.GetFileName)) : recorded;
    }
}
