using System.Diagnostics;

namespace Kapell.Tour;

/// <summary>A background command of a chapter, which runs until it is disposed.</summary>
internal sealed class SecondTerminal : IDisposable
{
    private readonly Process _process;
    private readonly Lock _lock = new(); // guards _lines
    private readonly List<string> _lines = [];

    /// <param name="process">A started process with standard output and error redirected.</param>
    public SecondTerminal(Process process)
    {
        _process = process;
        process.OutputDataReceived += Keep;
        process.ErrorDataReceived += Keep;
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
    }

    /// <summary>Standard output and standard error so far.</summary>
    public string Output
    {
        get
        {
            lock (_lock)
            {
                return string.Join('\n', _lines);
            }
        }
    }

    public void Dispose()
    {
        _process.Kill(entireProcessTree: true);
        _process.Dispose();
    }

    private void Keep(object sender, DataReceivedEventArgs line)
    {
        lock (_lock)
        {
            _lines.Add(line.Data ?? "");
        }
    }
}
