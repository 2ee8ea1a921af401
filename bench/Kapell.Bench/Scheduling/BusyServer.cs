using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>Retries a create request while the API server answers 429 Too Many Requests.</summary>
internal static class BusyServer
{
    private const int TooManyRequests = 429;
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    public static async Task CreatePatientlyAsync(this KubeClient client, GroupVersionResource resource, string ns, JsonObject body,
        CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                await client.CreateAsync(resource, ns, body, cancellation);
                return;
            }
            catch (StatusException e) when (e.Code == TooManyRequests)
            {
                await Task.Delay(Pause, cancellation);
            }
        }
    }
}
