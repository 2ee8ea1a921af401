using System.Text;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cli.Settings;

namespace Kapell.Cli;

/// <summary>
/// The one writer of standard output and standard error. It escapes control characters, so that no text from a cluster, a log or a file
/// can drive the terminal. It cannot tell the program's line ends from a field's: pass fields through <see cref="VisibleText.Line"/>.
/// </summary>
/// <param name="hasColor">True to colour the lines that are a next step, a command, or a check's result.</param>
internal sealed partial class TerminalWriter(TextWriter terminal, bool hasColor = false) : TextWriter
{
    public override Encoding Encoding => terminal.Encoding;

    /// <summary>Puts this writer behind <see cref="Console.Out"/> and <see cref="Console.Error"/>.</summary>
    public static void Install()
    {
        bool wanted = Environment.GetEnvironmentVariable("NO_COLOR") is null or ""
            && Environment.GetEnvironmentVariable("TERM") is not (null or "" or "dumb");
        Console.SetOut(new TerminalWriter(Console.Out, wanted && !Console.IsOutputRedirected));
        Console.SetError(new TerminalWriter(Console.Error, wanted && !Console.IsErrorRedirected));
    }

    /// <summary>Opens standard output for stored bytes that must pass unchanged. Returns null if it is a terminal.</summary>
    public static Stream? OpenPipe() => Console.IsOutputRedirected ? Console.OpenStandardOutput() : null;

    public override void Write(char value) => Write(value.ToString());

    public override void Write(char[] buffer, int index, int count) => Write(new string(buffer, index, count));

    public override void Write(string? value)
    {
        if (value is [.., char last])
        {
            Progress.OfProcess?.Wrote(endsLine: last == '\n');
            terminal.Write(VisibleText.Of(value));
        }
    }

    // One write for the line and its end, so that the lines of several processes do not mix.
    public override void WriteLine(string? value)
    {
        Progress.OfProcess?.Wrote(endsLine: true);
        terminal.WriteLine(Colored(VisibleText.Of(value ?? "")));
    }

    public override void Flush() => terminal.Flush();

    private string Colored(string lines) => !hasColor ? lines : Marked().Replace(lines, static line =>
    {
        int color = line.Groups["good"].Success ? 32 : line.Groups["bad"].Success ? 31 : line.Groups["next"].Success ? 36 : 1; // 1 is bold
        return $"\e[{color}m{line.Value}\e[0m";
    });

    [GeneratedRegex(@"^(?:(?<good> *✓ |\S+ +\S+ (?:well|Ready)$)|(?<bad> *✗ |\S+ +\S+ (?:ill|not Ready): )"
        + @"|(?<next> *(?:next|다음): )|  \$ ).*", RegexOptions.Multiline)]
    private static partial Regex Marked();
}
