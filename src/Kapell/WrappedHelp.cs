using System.Text;

namespace Kapell.Cli;

/// <summary>Wraps long lines at the terminal's width, with their indentation. Commands stay whole, so that they can be pasted.</summary>
internal sealed class WrappedHelp(TextWriter output, int width) : TextWriter
{
    private const int WidthMin = 40; // narrower lines would hold single words
    private readonly StringBuilder _line = new();

    public override Encoding Encoding => output.Encoding;

    /// <summary>Returns a wrapping writer for a terminal, or the writer itself if the output is redirected.</summary>
    /// <param name="widthMax">The maximum width even on a wide terminal, for prose.</param>
    public static TextWriter For(TextWriter output, int widthMax = int.MaxValue) =>
        Console.IsOutputRedirected ? output
            : new WrappedHelp(output, Math.Clamp(Console.WindowWidth, WidthMin, Math.Max(WidthMin, widthMax)));

    public override void Write(char value)
    {
        if (value != '\n')
        {
            _line.Append(value);
            return;
        }

        WriteLines(_line.ToString());
        _line.Clear();
    }

    public override void Flush()
    {
        if (_line.Length > 0)
        {
            output.Write(_line);
            _line.Clear();
        }

        output.Flush();
    }

    /// <summary>How many characters fit into the width. Hangul, Chinese and Japanese characters take two columns.</summary>
    private int Fitting(string line)
    {
        int columns = 0;
        for (int i = 0; i < line.Length; i++)
        {
            columns += line[i] is (>= '\u1100' and <= '\u115f') or (>= '\u2e80' and <= '\ud7a3') or (>= '\uf900' and <= '\uff60') ? 2 : 1;
            if (columns > width)
            {
                return i;
            }
        }

        return line.Length;
    }

    private void WriteLines(string line)
    {
        string indent = new(' ', Math.Min(line.Length - line.AsSpan().TrimStart(' ').Length, width / 2));
        bool isCommand = line.StartsWith("  $ ", StringComparison.Ordinal) || line.StartsWith("  kapell ", StringComparison.Ordinal);
        while (!isCommand && Fitting(line) is var fitting && fitting < line.Length)
        {
            int end = line.LastIndexOf(' ', fitting);
            if (end <= indent.Length)
            {
                break; // one long word, such as a URL or a path
            }

            output.WriteLine(line[..end]);
            line = indent + line[(end + 1)..];
        }

        output.WriteLine(line);
    }
}
