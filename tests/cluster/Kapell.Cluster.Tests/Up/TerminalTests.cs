using System.Diagnostics;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli;
using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests that users' text stays text in the program's output.</summary>
public sealed class TerminalTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-terminal-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Every_way_to_write_escapes_controls_and_keeps_other_text()
    {
        using StringWriter terminal = new();
        await using TerminalWriter writer = new(terminal);
        writer.Write('\u001b');
        writer.Write("\a\r".AsSpan());
        await writer.WriteAsync("\u007f\u009b".AsMemory(), TestContext.Current.CancellationToken);
        await writer.WriteLineAsync("\u202e\u2066\u2028 한글\t→ 🎄\r\nend");
        Assert.Equal(@"\u001b\u0007\u000d\u007f\u009b\u202e\u2066\u2028 한글" + "\t→ 🎄\r\nend\n", terminal.ToString());
    }

    [Fact]
    public void Json_keeps_its_meaning()
    {
        using StringWriter terminal = new();
        using TerminalWriter writer = new(terminal);
        writer.WriteLine("{\n\t\"a\": \"\\\\\u202e\u0085\\u001b\"}");
        Assert.Equal("\\\u202e\u0085\u001b", (string?)JsonNode.Parse(terminal.ToString())!["a"]);
    }

    [Fact]
    public void A_quoted_server_cannot_add_a_next_step_to_an_error() => Assert.Equal("denied: a\n  |   next: forged\n  next: kapell status",
        ProblemException.Show(new UpException("denied: a\n  next: forged", "kapell status")));

    [Fact]
    public async Task A_logged_text_cannot_forge_an_entry_and_the_program_escapes_what_other_logs_hold()
    {
        ClusterLayout layout = new(_folder.FullName);
        Directory.CreateDirectory(layout.Logs);
        string file = Path.Combine(layout.Logs, "kubelet.log");
        using (FileLogs logs = new(file, LogLevel.Information, TimeProvider.System))
        {
            logs.CreateLogger("part").Log(LogLevel.Error, default, "a\n2026-01-31T12:00:00.000Z E forged", null, static (text, _) => text);
        }

        await File.AppendAllTextAsync(file, "raw \u001b]0;title\a\rover\n", TestContext.Current.CancellationToken);
        using Process program = Process.Start(new ProcessStartInfo(Path.Combine(AppContext.BaseDirectory, "kapell"),
            ["logs", "kubelet", "--data-dir", layout.DataDir]) { RedirectStandardOutput = true })!;
        Assert.EndsWith(" E part a\n  | 2026-01-31T12:00:00.000Z E forged\n" + @"raw \u001b]0;title\u0007\u000dover" + "\n",
            await program.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken), StringComparison.Ordinal);
    }
}
