using System.Text;
using Kapell.Base;

namespace Kapell.Cli;

/// <summary>
/// The one writer of standard output and standard error. It escapes control characters, so that no text from a cluster, a log or a file
/// can drive the terminal. It cannot tell the program's line ends from a field's: pass fields through <see cref="VisibleText.Line"/>.
/// </summary>
internal sealed class TerminalWriter(TextWriter terminal) : TextWriter
{
    public override Encoding Encoding => terminal.Encoding;

    /// <summary>Puts this writer behind <see cref="Console.Out"/> and <see cref="Console.Error"/>.</summary>
    public static void Install()
    {
        Console.SetOut(new TerminalWriter(Console.Out));
        Console.SetError(new TerminalWriter(Console.Error));
    }

    public override void Write(char value) => Write(value.ToString());

    public override void Write(char[] buffer, int index, int count) => Write(new string(buffer, index, count));

    public override void Write(string? value) => terminal.Write(VisibleText.Of(value ?? ""));

    // One write for the line and its end, so that the lines of several processes do not mix.
    public override void WriteLine(string? value) => terminal.WriteLine(VisibleText.Of(value ?? ""));

    public override void Flush() => terminal.Flush();
}
