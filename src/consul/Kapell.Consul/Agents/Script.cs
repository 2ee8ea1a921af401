using System.Diagnostics;
using System.Text;
using Kapell.Storage;

namespace Kapell.Consul.Agents;

/// <summary>One run of a check's or a watch's program.</summary>
internal sealed class Script(string[] args, int outputMax)
{
    // One pipe for both streams keeps their order. Children inherit that .NET ignores SIGPIPE, so that `loop | head` would never end.
    private const string Prelude = """
        exec 2>&1
        reset='env --default-signal'; $reset true 2>/dev/null || reset=
        exec $reset /bin/sh -c 'exec "$@"' sh "$@"
        """;

    private readonly List<byte> _output = []; // its own lock

    /// <summary>The beginning of what the program has written, also after a cancellation.</summary>
    public string Output
    {
        get
        {
            lock (_output)
            {
                return Encoding.UTF8.GetString([.. _output]);
            }
        }
    }

    /// <summary>Returns the exit code. Cancellation kills the program with all that it has started.</summary>
    public async Task<int> RunAsync(KeyValuePair<string, string>[] environment, byte[] input, CancellationToken cancellation)
    {
        string[] line = ProcessGroup.Starter is { } starter ? [starter, "/bin/sh", "-c", Prelude, "sh", .. args] : args;
        using Process process = ChildProcess.Start(line[0], line[1..], environment);
        try
        {
            await Task.WhenAll(
                DrainAsync(process.StandardOutput.BaseStream, cancellation), DrainAsync(process.StandardError.BaseStream, cancellation),
                FeedAsync(process, input, cancellation), process.WaitForExitAsync(cancellation)).WaitAsync(cancellation);
            return process.ExitCode;
        }
        catch (OperationCanceledException)
        {
            await KillAsync(process);
            throw;
        }
    }

    private async Task DrainAsync(Stream pipe, CancellationToken cancellation)
    {
        byte[] buffer = new byte[4096];
        while (await pipe.ReadAsync(buffer, cancellation) is > 0 and int length)
        {
            lock (_output)
            {
                _output.AddRange(buffer.AsSpan(0, Math.Min(length, outputMax - _output.Count)));
            }
        }
    }

    private static async Task FeedAsync(Process process, byte[] input, CancellationToken cancellation)
    {
        try
        {
            await process.StandardInput.BaseStream.WriteAsync(input, cancellation);
            process.StandardInput.Close();
        }
        catch (IOException)
        {
            // The program exited without reading all input; its exit code tells whether that is a fault.
        }
    }

    private static async Task KillAsync(Process process)
    {
        try
        {
            process.Kill(entireProcessTree: true);
        }
        catch (AggregateException)
        {
            // A child that runs as another user, as under sudo, cannot be killed. The caller reports its timeout all the same.
        }

        if (ProcessGroup.Starter is not null)
        {
            await ProcessGroup.SignalAsync("KILL", process.Id);
        }
    }
}
