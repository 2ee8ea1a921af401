using System.Diagnostics;

namespace Kapell.Chaos.World;

/// <summary>One control-plane process. A kill is a SIGKILL, without graceful shutdown.</summary>
internal sealed class Part(string name, string program, IReadOnlyList<string> args, string folder) : IDisposable
{
    private readonly Lock _life = new(); // guards start and kill, which the supervisor and the killer may call concurrently
    private readonly Lock _gate = new(); // guards the log: output arrives on other threads
    private readonly StreamWriter _log = new(Path.Combine(folder, name + ".log"), append: true) { AutoFlush = true };
    private Process? _process;
    private bool _isOver;

    public string Name => name;

    public int Id => _process is { HasExited: false } running ? running.Id : 0;

    /// <summary>Starts the process unless it is already running.</summary>
    public void Start()
    {
        lock (_life)
        {
            if (Id != 0)
            {
                return;
            }

            Process process = new()
            {
                StartInfo = new ProcessStartInfo(program, args) { RedirectStandardOutput = true, RedirectStandardError = true,
                    WorkingDirectory = folder },
            };
            process.OutputDataReceived += (_, line) => Write(line.Data);
            process.ErrorDataReceived += (_, line) => Write(line.Data);
            process.Start();
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
            _process?.Dispose();
            _process = process;
        }
    }

    /// <summary>True if the process has exited. A component exits when it loses its leader lease, and the supervisor restarts it.</summary>
    public bool HasEnded => _process is { HasExited: true };

    public void Kill()
    {
        lock (_life)
        {
            if (_process is { HasExited: false } running)
            {
                running.Kill();
                running.WaitForExit();
            }
        }
    }

    public void Dispose()
    {
        Kill();
        _process?.Dispose();
        lock (_gate)
        {
            _isOver = true;
            _log.Dispose();
        }
    }

    private void Write(string? line)
    {
        lock (_gate)
        {
            if (line is not null && !_isOver)
            {
                _log.WriteLine(line);
            }
        }
    }
}
