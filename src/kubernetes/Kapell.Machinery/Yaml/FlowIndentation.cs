using System.Text;

namespace Kapell.Machinery.Yaml;

/// <summary>
/// Indents YAML continuation lines that start in the first column inside a quoted scalar or flow collection, because the parser refuses
/// them. No value changes: quoted scalars drop white space around line breaks, and flow collections ignore indentation.
/// It also empties a block scalar's first line of only spaces, which the parser refuses, and which Helm's nindent writes.
/// </summary>
internal static class FlowIndentation
{
    /// <returns>The unchanged text if the result would be over four times as long plus 64 KiB, as with crafted input.</returns>
    public static string Indent(string text)
    {
        int lengthMax = (4 * text.Length) + 65536;
        StringBuilder result = new(text.Length + 16);
        Scanner scanner = new();
        foreach (string line in text.Split('\n'))
        {
            if (scanner.IsInside && line.Length > 0 && line[0] is not (' ' or '\t' or '\r'))
            {
                result.Append(' ', scanner.Column);
            }

            result.Append(scanner.BlockBegins && line.AsSpan().Trim(" \r").IsEmpty ? "" : line).Append('\n');
            scanner.Read(line);
            if (result.Length > lengthMax)
            {
                return text;
            }
        }

        return result.ToString(0, result.Length - 1);
    }

    /// <summary>Tracks open quotes and brackets across lines, skipping comments, plain scalars and block scalars.</summary>
    private sealed class Scanner
    {
        private int _brackets;
        private char _quote;
        private int _blockIndent = -1; // The indentation of the line that began a block scalar; -1 outside of one.

        /// <summary>The column where the quoted scalar or flow collection began, always to the right of its enclosing block.</summary>
        public int Column { get; private set; }

        public bool IsInside => _quote != 0 || _brackets > 0;

        /// <summary>True after the header of a block scalar whose text decides its indentation.</summary>
        public bool BlockBegins { get; private set; }

        public void Read(string line)
        {
            BlockBegins = false;
            int indent = line.Length - line.AsSpan().TrimStart(' ').Length;
            if (_blockIndent >= 0 && (indent > _blockIndent || string.IsNullOrWhiteSpace(line)))
            {
                return;
            }

            _blockIndent = -1;
            bool begins = true; // True where a new value can begin.
            for (int i = 0; i < line.Length; i++)
            {
                char c = line[i];
                if (_quote != 0)
                {
                    i += Quoted(line, i);
                    begins = false;
                }
                else if (c == '#' && (i == 0 || line[i - 1] is ' ' or '\t'))
                {
                    return;
                }
                else if (begins && c is '"' or '\'')
                {
                    Column = IsInside ? Column : i + 1;
                    _quote = c;
                }
                else if ((begins && c is '[' or '{') || (_brackets > 0 && c is ']' or '}'))
                {
                    Column = IsInside ? Column : i + 1;
                    _brackets += c is '[' or '{' ? 1 : -1;
                }
                else if (begins && !IsInside && c is '|' or '>')
                {
                    _blockIndent = indent;
                    BlockBegins = line.AsSpan(i + 1).TrimStart("+-") is not [>= '1' and <= '9', ..];
                    return;
                }
                else if (c is not (' ' or '\t' or '\r'))
                {
                    // A value can begin after "key: ", "- " and "? ", and in flow collections after a comma.
                    bool ends = i + 1 == line.Length || line[i + 1] is ' ' or '\t';
                    begins = (c is ':' or '-' or '?' && ends) || (_brackets > 0 && c is ',' or ':');
                }
            }
        }

        /// <returns>The number of following characters to skip: 1 for an escape sequence, otherwise 0.</returns>
        private int Quoted(string line, int i)
        {
            if (_quote == '"' && line[i] == '\\')
            {
                return 1;
            }

            if (line[i] != _quote)
            {
                return 0;
            }

            if (_quote == '\'' && i + 1 < line.Length && line[i + 1] == '\'')
            {
                return 1;
            }

            _quote = '\0';
            return 0;
        }
    }
}
