using System.Text.RegularExpressions;
using Kapell.Machinery.Patterns;

namespace Kapell.Machinery;

/// <summary>
/// Compiles regular expressions in Go's RE2 syntax, so that a pattern matches the same text here as upstream. A search takes at most
/// the length of the text times the size of the pattern, and throws <see cref="RegexMatchTimeoutException"/> if that is too much.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class GoRegex
{
    /// <summary>Parses an RE2 pattern and compiles it.</summary>
    /// <exception cref="ArgumentException">The pattern is invalid, or too long, deep or costly.</exception>
    public static Regex Compile(string pattern) => PatternParser.Compile(pattern);

    /// <summary>
    /// Compiles a pattern that an earlier release may have accepted. One that only .NET's syntax allows, such as <c>\u00E9</c> or
    /// <c>a{1,1500}</c>, keeps the meaning that it has there.
    /// </summary>
    /// <exception cref="ArgumentException">The pattern is invalid in both syntaxes. The message is about RE2's.</exception>
    public static Regex CompileStored(string pattern)
    {
        try
        {
            return Compile(pattern);
        }
        catch (ArgumentException)
        {
            if (FormerSyntax.TryCompile(pattern) is not { } former)
            {
                throw;
            }

            return former;
        }
    }

    /// <summary>Finds the first match from a position on.</summary>
    /// <param name="charge">A callback that counts the steps, of about ten nanoseconds each. It may end the search by throwing.</param>
    internal static (int Start, int End)? Find(Regex pattern, string text, int start, Action<long> charge)
    {
        if (pattern is RuneRegex ours)
        {
            return new PatternSearch(ours.Code, groups: 1, charge).Find(text, start) is [int first, int end] ? (first, end) : null;
        }

        return pattern.Match(text, start) is { Success: true } match ? (match.Index, match.Index + match.Length) : null;
    }
}
