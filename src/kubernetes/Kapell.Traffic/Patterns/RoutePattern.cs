using System.Text.RegularExpressions;

namespace Kapell.Traffic.Patterns;

/// <summary>
/// A tenant's regular expression, on a visitor's text. The backtracking engine is small and quick for usual patterns; a match that it does
/// not finish at once is repeated in linear time. Thread-safe.
/// </summary>
/// <exception cref="ArgumentException">The text is no regular expression, or too long.</exception>
internal sealed class RoutePattern(string text)
{
    public const int LengthMax = 8192;
    private const int KeptBytesMax = 16 << 10, ResultLengthMax = 128 << 10;
    private static readonly TimeSpan FirstTry = TimeSpan.FromMilliseconds(10), SecondTry = TimeSpan.FromMilliseconds(250);
    private Regex _backtracking = Backtracking(text, FirstTry);

    /// <exception cref="RegexMatchTimeoutException">The match takes too long.</exception>
    public bool IsMatch(string input) => Run(input, static (regex, text) => regex.IsMatch(text));

    /// <inheritdoc cref="IsMatch"/>
    public Match Match(string input) => Run(input, static (regex, text) => regex.Match(text));

    /// <exception cref="RegexMatchTimeoutException">The match takes too long, or its result might not fit into a request.</exception>
    public string Replace(string input, string replacement) => Run(input, (regex, text) =>
    {
        // Each reference in the replacement may repeat the whole input, for each match.
        long longest = replacement.Length + ((long)replacement.AsSpan().Count('$') * text.Length);
        long length = 0;
        return regex.Replace(text, match =>
        {
            if (length > ResultLengthMax || longest > 8 * ResultLengthMax)
            {
                throw new RegexMatchTimeoutException("the replacement is too long");
            }

            string result = match.Result(replacement);
            length += result.Length;
            return result;
        });
    });

    /// <exception cref="NotSupportedException">The pattern has lookarounds or backreferences, or a huge automaton.</exception>
    public Regex Linear() => new(text, RegexOptions.NonBacktracking | RegexOptions.CultureInvariant, SecondTry);

    private static Regex Backtracking(string text, TimeSpan timeout)
    {
        if (text.Length > LengthMax)
        {
            throw new ArgumentException($"it has more than {LengthMax} characters");
        }

        return new Regex(text, RegexOptions.CultureInvariant, timeout);
    }

    // An engine keeps the stacks or states of its worst match, which a visitor chooses. So only a small one is kept.
    private T Run<T>(string input, Func<Regex, string, T> match)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        try
        {
            return match(_backtracking, input);
        }
        catch (RegexMatchTimeoutException)
        {
            return match(ForSecondTry(), input);
        }
        finally
        {
            if (GC.GetAllocatedBytesForCurrentThread() - before > KeptBytesMax)
            {
                _backtracking = Backtracking(text, FirstTry);
            }
        }
    }

    private Regex ForSecondTry()
    {
        try
        {
            return Linear();
        }
        catch (NotSupportedException)
        {
            return Backtracking(text, SecondTry);
        }
    }
}
