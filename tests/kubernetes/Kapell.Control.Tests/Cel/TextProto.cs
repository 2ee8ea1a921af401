using System.Globalization;
using System.Text;

namespace Kapell.Control.Tests.Cel;

/// <summary>A message in protobuf's text format: fields in their order, each with a text or a message.</summary>
internal sealed class TextProto
{
    private readonly List<(string Name, byte[] Text, TextProto? Message)> _fields = [];

    public static TextProto Parse(string text)
    {
        int at = 0;
        return Fields(text, ref at);
    }

    public IEnumerable<TextProto> All(string name) => _fields.Where(f => f.Name == name).Select(static f => f.Message).OfType<TextProto>();

    public TextProto? Message(string name) => All(name).FirstOrDefault();

    public IEnumerable<string> Names => _fields.Select(static f => f.Name);

    public bool Has(string name) => _fields.Exists(f => f.Name == name);

    public byte[] Bytes(string name) => _fields.Find(f => f.Name == name).Text ?? [];

    public string Text(string name) => Encoding.UTF8.GetString(Bytes(name));

    private static TextProto Fields(string text, ref int at)
    {
        TextProto message = new();
        while (Next(text, ref at) is var c && c is not ('\0' or '}'))
        {
            int start = at;
            if (c == '[')
            {
                at = text.IndexOf(']', at) + 1; // skip the type URL of an Any
            }

            while (char.IsAsciiLetterOrDigit(text[at]) || text[at] == '_')
            {
                at++;
            }

            string name = text[start..at];
            bool isScalar = Next(text, ref at) == ':';
            at += isScalar ? 1 : 0;
            message.Value(name, text, ref at);
            at += Next(text, ref at) is ',' or ';' ? 1 : 0;
        }

        at++;
        return message;
    }

    private void Value(string name, string text, ref int at)
    {
        char c = Next(text, ref at);
        switch (c)
        {
            case '{':
                at++;
                _fields.Add((name, [], Fields(text, ref at)));
                break;
            case '[':
                at++;
                while (Next(text, ref at) != ']')
                {
                    Value(name, text, ref at);
                    at += Next(text, ref at) == ',' ? 1 : 0;
                }

                at++;
                break;
            case '"' or '\'':
                List<byte> bytes = [];
                while (Next(text, ref at) is '"' or '\'')
                {
                    Quoted(text, ref at, bytes);
                }

                _fields.Add((name, [.. bytes], null));
                break;
            default:
                int start = at;
                while (!char.IsWhiteSpace(text[at]) && text[at] is not (',' or '}' or ']'))
                {
                    at++;
                }

                _fields.Add((name, Encoding.UTF8.GetBytes(text[start..at]), null));
                break;
        }
    }

    private static void Quoted(string text, ref int at, List<byte> bytes)
    {
        char quote = text[at++];
        int start = at;
        for (; text[at] != quote; at++)
        {
            if (text[at] != '\\')
            {
                continue;
            }

            bytes.AddRange(Encoding.UTF8.GetBytes(text[start..at]));
            at++;
            int digits = text[at] is >= '0' and <= '7' ? 3 : text[at] is 'x' or 'X' ? 2 : text[at] == 'u' ? 4 : text[at] == 'U' ? 8 : 0;
            int from = text[at] is >= '0' and <= '7' ? at : at + 1;
            if (digits == 0)
            {
                bytes.AddRange(Encoding.UTF8.GetBytes(
                    text[at] switch { 'n' => "\n", 't' => "\t", 'r' => "\r", 'a' => "\a", 'b' => "\b", 'f' => "\f", 'v' => "\v",
                        var same => same.ToString() }));
            }
            else if (digits == 3)
            {
                bytes.Add((byte)text.AsSpan(from, 3).ToArray().Aggregate(0, static (n, d) => (n * 8) + (d - '0')));
            }
            else
            {
                int code = int.Parse(text.AsSpan(from, digits), NumberStyles.HexNumber, CultureInfo.InvariantCulture);
                bytes.AddRange(digits == 2 ? [(byte)code] : Encoding.UTF8.GetBytes(char.ConvertFromUtf32(code)));
            }

            at = digits == 0 ? at : from + digits - 1;
            start = at + 1;
        }

        bytes.AddRange(Encoding.UTF8.GetBytes(text[start..at]));
        at++;
    }

    private static char Next(string text, ref int at)
    {
        while (at < text.Length && (char.IsWhiteSpace(text[at]) || text[at] == '#'))
        {
            at = text[at] == '#' ? Math.Max(text.IndexOf('\n', at), at) : at + 1;
        }

        return at < text.Length ? text[at] : '\0';
    }
}
