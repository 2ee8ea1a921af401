using System.Text.RegularExpressions;

namespace Kapell.Machinery.Patterns;

/// <summary>Ends the searches that share it once they have taken about a second together.</summary>
internal sealed class StepLimit
{
    private const long StepsMax = 100_000_000;
    private long _steps;

    /// <exception cref="RegexMatchTimeoutException">The limit is exceeded.</exception>
    public void Charge(long steps)
    {
        _steps += steps;
        if (_steps > StepsMax)
        {
            throw new RegexMatchTimeoutException("matching takes too long; shorten the text, or lower the counts in the pattern");
        }
    }
}
