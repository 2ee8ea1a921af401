namespace Kapell.WebConsole.Live;

/// <summary>Thrown when a request from the page is refused. Carries the reason and a suggested next step.</summary>
internal sealed class RefusedException(string why, string nextStep) : Exception(why)
{
    public string NextStep => nextStep;
}
