using System.Diagnostics;

namespace Kapell.Bench.Measuring;

/// <summary>A child process that is killed on disposal. Its output goes to a log file.</summary>
internal sealed class Child : IAsyncDisposable
{
    private readonly Process _process;
    private readonly string _log;

    private Child(Process process, string log) => (_process, _log) = (process, log);

    public int Id => _process.Id;

    /// <param name="command">The program and any leading arguments, such as <c>kapell etcd</c>.</param>
    /// <param name="log">The file that receives stdout and stderr.</param>
    /// <exception cref="IOException">The process cannot be started.</exception>
    public static Child Start(string command, IReadOnlyList<string> arguments, string log)
    {
        string[] words = command.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        ProcessStartInfo start = new(words[0], [.. words[1..], .. arguments]) { RedirectStandardError = true,
            RedirectStandardOutput = true };
        Process process = Process.Start(start) ?? throw new IOException($"{words[0]} cannot be started");
        StreamWriter file = new(log) { AutoFlush = true };
        TextWriter output = TextWriter.Synchronized(file);
        process.OutputDataReceived += (_, e) => output.WriteLine(e.Data);
        process.ErrorDataReceived += (_, e) => output.WriteLine(e.Data);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        return new Child(process, log);
    }

    /// <exception cref="IOException">The process has exited. The message has the last lines of its log.</exception>
    public void ThrowIfEnded()
    {
        if (_process.HasExited)
        {
            throw new IOException($"{_process.StartInfo.FileName} ended with "
                + $"{_process.ExitCode}:\n{string.Join('\n', File.ReadLines(_log).TakeLast(5))}");
        }
    }

    /// <exception cref="IOException">The process has failed.</exception>
    public async Task WaitAsync(CancellationToken cancellation)
    {
        await _process.WaitForExitAsync(cancellation);
        if (_process.ExitCode != 0)
        {
            ThrowIfEnded();
        }
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
    }
}
