using Microsoft.Extensions.Logging;

namespace Kapell.Consul;

/// <summary>Logs the failure of something that is tried again and again: once for each new reason, and once when it works again.</summary>
internal sealed class RepeatedFault(ILogger log, string what)
{
    private string? _last;

    /// <param name="reason">Null for success.</param>
    public void Report(string? reason)
    {
        if (Interlocked.Exchange(ref _last, reason) == reason)
        {
            return;
        }

        if (reason is null)
        {
            Log.Notice(log, $"{what} works again");
        }
        else
        {
            Log.Failed(log, what, reason);
        }
    }
}
