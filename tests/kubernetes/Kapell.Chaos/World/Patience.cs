using System.Diagnostics;
using System.Net.Sockets;
using Kapell.Machinery;

namespace Kapell.Chaos.World;

/// <summary>Retries requests while components are down, as the client of a real cluster would.</summary>
internal static class Patience
{
    private static readonly TimeSpan Max = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    public static async Task<T> UntilAnsweredAsync<T>(Func<Task<T>> ask)
    {
        long began = Stopwatch.GetTimestamp();
        while (true)
        {
            try
            {
                return await ask();
            }
            catch (Exception e) when (IsPassing(e))
            {
                if (Stopwatch.GetElapsedTime(began) > Max)
                {
                    throw new TimeoutException($"no answer for {Max.TotalSeconds:0} s: {e.Message}", e);
                }

                await Task.Delay(Pause);
            }
        }
    }

    /// <summary>True for errors that a restarting control plane can cause: connection failures, timeouts, 429, 5xx, 401 and 403.</summary>
    private static bool IsPassing(Exception e) =>
        e is HttpRequestException or IOException or SocketException or TimeoutException or OperationCanceledException
        || e is StatusException { Code: 429 or >= 500 } or StatusException { Code: 401 or 403 };
}
