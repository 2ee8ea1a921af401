using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>A command in a pseudo-terminal on a lab's machine, at first with 30 rows and 100 columns.</summary>
internal sealed class Terminal(Shell machine, string folder, TestProcess process) : IAsyncDisposable
{
    public TestProcess Process => process;

    /// <param name="command">A command line without single quotes.</param>
    public static async Task<Terminal> StartAsync(Shell machine, string command)
    {
        string folder = (await machine.RunAsync("cd $(mktemp -d) && mkfifo keys && pwd")).Trim();
        string session = $"tty >device; stty rows 30 cols 100; exec {command}";
        return new Terminal(machine, folder, machine.Start($"cd {folder} && SHELL=/bin/sh script -qefc '{session}' /dev/null <>keys"));
    }

    public Task TypeAsync(string line) => machine.RunAsync($"printf '%s\\n' \"$1\" 1<>{folder}/keys", line);

    public Task ResizeAsync(int rows, int columns) => machine.RunAsync($"stty -F $(cat {folder}/device) rows {rows} cols {columns}");

    public ValueTask DisposeAsync() => process.DisposeAsync();
}
