using System.Diagnostics;
using System.Globalization;
using System.Text;
using Kapell.TestKit;

namespace Kapell.Conformance.Etcd;

/// <summary>
/// A child process with captured output. The process is killed on dispose, or at the latest when the test process exits normally.
/// </summary>
internal sealed class ProgramRun : IDisposable
{
    private readonly Process _process;
    private readonly StringBuilder _output = new();
    private readonly StringBuilder _errors = new();
    private readonly EventHandler _killAtExit;
    private bool _disposed;

    private ProgramRun(ProcessStartInfo start)
    {
        _process = new Process { StartInfo = start };
        _process.OutputDataReceived += (_, line) => Keep(_output, line.Data);
        _process.ErrorDataReceived += (_, line) => Keep(_errors, line.Data);
        _killAtExit = (_, _) => Kill();
    }

    public bool HasExited => _process.HasExited;

    public int Id => _process.Id;

    /// <summary>The output so far: standard output followed by standard error.</summary>
    public string Said
    {
        get
        {
            lock (_output)
            {
                return _output.ToString() + _errors;
            }
        }
    }

    public static ProgramRun Start(string program, IEnumerable<string> args, params (string Name, string Value)[] environment)
    {
        ProcessStartInfo info = new(program) { RedirectStandardOutput = true, RedirectStandardError = true, RedirectStandardInput = true };
        foreach (string arg in args)
        {
            info.ArgumentList.Add(arg);
        }

        info.Environment["ETCDCTL_API"] = "3";
        foreach ((string name, string value) in environment)
        {
            info.Environment[name] = value;
        }

        ProgramRun run = new(info);
        AppDomain.CurrentDomain.ProcessExit += run._killAtExit;
        run._process.Start();
        run._process.BeginOutputReadLine();
        run._process.BeginErrorReadLine();
        return run;
    }

    /// <summary>Runs a program to completion and returns its exit code and output.</summary>
    public static async Task<(int Code, string Said)> CompleteAsync(
        string program, IEnumerable<string> args, string input, CancellationToken cancellation)
    {
        using ProgramRun run = Start(program, args);
        await run._process.StandardInput.WriteAsync(input);
        run._process.StandardInput.Close();
        int code = await run.ExitAsync(cancellation);
        return (code, run.Said);
    }

    public async Task<int> ExitAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        late.CancelAfter(TimeSpan.FromSeconds(60));
        await _process.WaitForExitAsync(late.Token);
        return _process.ExitCode;
    }

    /// <summary>Waits for the text to appear in the output.</summary>
    public Task UntilSaidAsync(string text) => Wait.UntilAsync(() => Said.Contains(text, StringComparison.Ordinal), () => Said, what: text);

    /// <summary>Waits until the program's health endpoint reports health. Returns false if the program ends first.</summary>
    public async Task<bool> BecomesHealthyAsync(Func<Task<string>> readHealth)
    {
        await Wait.UntilAsync(async () => HasExited || await IsHealthyAsync(), () => Said);
        return !HasExited;

        async Task<bool> IsHealthyAsync()
        {
            try
            {
                return (await readHealth()).Contains("\"health\":\"true\"", StringComparison.Ordinal);
            }
            catch (HttpRequestException)
            {
                return false; // the program is not listening yet
            }
        }
    }

    /// <summary>Sends SIGTERM.</summary>
    public void Terminate() => Signal("-TERM");

    /// <summary>Sends SIGSTOP: the process freezes, but its connections stay open.</summary>
    public void Freeze() => Signal("-STOP");

    public void Kill()
    {
        if (!_process.HasExited)
        {
            _process.Kill();
        }
    }

    public void Dispose()
    {
        if (_disposed)
        {
            return;
        }

        _disposed = true;
        AppDomain.CurrentDomain.ProcessExit -= _killAtExit;
        Kill();
        _process.WaitForExit();
        _process.Dispose();
    }

    private void Signal(string name)
    {
        using Process kill = Process.Start("kill", [name, Id.ToString(CultureInfo.InvariantCulture)]);
        kill.WaitForExit();
    }

    private void Keep(StringBuilder into, string? line)
    {
        lock (_output)
        {
            if (line is not null)
            {
                into.Append(line).Append('\n');
            }
        }
    }
}
