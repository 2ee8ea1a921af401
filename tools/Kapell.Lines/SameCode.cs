using System.Text;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace Kapell.Lines;

/// <summary>Checks that two source texts have the same tokens, except that a string may be split into a concatenation.</summary>
internal static class SameCode
{
    public static bool Is(string before, string after) => Tokens(before) == Tokens(after);

    private static string Tokens(string text)
    {
        StringBuilder all = new();
        foreach (SyntaxToken token in CSharpSyntaxTree.ParseText(text).GetRoot().DescendantTokens())
        {
            all.Append(token.Text).Append('\u0001');
        }

        // "a " + "b" and $"a " + $"b" are one string.
        return all.Replace("\"\u0001+\u0001\"", "").Replace("\u0001\"\u0001+\u0001$\"\u0001", "")
            .Replace("\u0001\"\u0001+\u0001\"", "").Replace("\"\u0001+\u0001$\"\u0001", "").Replace("\u0001", "").ToString();
    }
}
