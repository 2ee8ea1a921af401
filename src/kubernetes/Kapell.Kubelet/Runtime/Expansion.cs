using System.Text;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Expands <c>$(NAME)</c> in commands and values. References to unknown names are left unchanged, and <c>$$</c> escapes a dollar sign.
/// </summary>
/// <remarks>Kubernetes: third_party/forked/golang/expansion</remarks>
internal static class Expansion
{
    /// <param name="what">Describes the text in the error message.</param>
    /// <exception cref="Model.StartException">The result exceeds the kernel's limit for one argument or variable.</exception>
    public static string Expand(string what, string text, IReadOnlyDictionary<string, string> variables) =>
        Expand(what, text, name => variables.GetValueOrDefault(name));

    /// <param name="valueOf">Returns null for an unknown name.</param>
    public static string Expand(string what, string text, Func<string, string?> valueOf)
    {
        if (!text.Contains('$', StringComparison.Ordinal))
        {
            return text;
        }

        StringBuilder result = new(text.Length);
        int lastClose = text.LastIndexOf(')'); // or each of many unclosed references would search the whole rest
        for (int i = 0; i < text.Length; i++)
        {
            if (text[i] != '$' || i + 1 >= text.Length)
            {
                result.Append(text[i]);
                continue;
            }

            char next = text[i + 1];
            int close = next == '(' && i < lastClose ? text.IndexOf(')', i + 2) : -1;
            if (next == '$')
            {
                result.Append('$');
                i++;
            }
            else if (close > 0)
            {
                string name = text[(i + 2)..close];
                result.Append(valueOf(name) ?? $"$({name})");
                i = close;
                if (result.Length > ProcessLimits.TextBytesMax)
                {
                    throw ProcessLimits.TooLong(what);
                }
            }
            else
            {
                result.Append('$');
            }
        }

        return result.ToString();
    }
}
