using System.Diagnostics;
using Kapell.Storage;

namespace Kapell.Lab.Processes;

/// <summary>
/// A child process of a lab. Its output goes to a log file, and its standard input is a pipe that closes when the parent exits (see
/// <see cref="EndWithParent"/>).
/// </summary>
public sealed class LabProcess : IDisposable
{
    // A keeper that is PID 1 of its own namespace records no PIDs: they differ outside, and all its processes die with it.
    private readonly bool _isRecorded = Environment.ProcessId != 1;
    private const int TailLines = 5;
    private readonly Process _process;
    private readonly string _folder;
    private readonly string _name;
    private readonly StreamWriter _log;
    private readonly Lock _lock = new(); // Guards the two fields below: stdout and stderr arrive on separate threads.
    private string _lastWords = "";
    private bool _closed;

    /// <summary>Starts a process and redirects its output to <c>NAME.log</c>.</summary>
    /// <param name="folder">The folder for the process's log and PID file.</param>
    /// <param name="name">The base name of the log and PID file.</param>
    public LabProcess(string folder, string name, ProcessStartInfo start)
    {
        (_folder, _name) = (folder, name);
        _log = new StreamWriter(UnsyncedFile.Append(Path.Combine(folder, name + ".log"))) { AutoFlush = true };
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        _process = ChildProcess.Start(start);
        _process.OutputDataReceived += (_, line) => Keep(line.Data);
        _process.ErrorDataReceived += (_, line) => Keep(line.Data);
        if (_isRecorded)
        {
            ProcessRecord.Write(folder, name, _process);
        }

        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    /// <summary>True if the process has exited.</summary>
    public bool HasEnded => _process.HasExited;

    /// <summary>The process id.</summary>
    public int Id => _process.Id;

    /// <summary>The underlying process, for example to send it signals.</summary>
    public Process Process => _process;

    /// <summary>The last line of the process's output.</summary>
    public string LastWords
    {
        get
        {
            lock (_lock)
            {
                return _lastWords;
            }
        }
    }

    /// <summary>Returns the last five lines of the process's log, for an error message.</summary>
    public string Tail()
    {
        string[] lines = File.ReadAllLines(Path.Combine(_folder, _name + ".log"));
        return string.Join('\n', lines.Skip(lines.Length - TailLines));
    }

    /// <summary>Kills the process if it is running, and waits for it to exit.</summary>
    public async Task KillAsync()
    {
        if (!_process.HasExited)
        {
            _process.Kill();
        }

        await WaitForEndAsync();
    }

    /// <summary>Waits for the process to exit, and deletes its PID file.</summary>
    public async Task WaitForEndAsync()
    {
        await _process.WaitForExitAsync();
        if (_isRecorded)
        {
            ProcessRecord.Delete(_folder, _name);
        }
    }

    /// <summary>Releases the process handle and closes the log, without killing the process.</summary>
    public void Dispose()
    {
        _process.Dispose();
        lock (_lock)
        {
            _closed = true;
            _log.Dispose();
        }
    }

    private void Keep(string? line)
    {
        lock (_lock)
        {
            if (!string.IsNullOrEmpty(line) && !_closed)
            {
                _lastWords = line;
                _log.WriteLine(line);
            }
        }
    }
}
