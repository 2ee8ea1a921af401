using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>
/// The manager's calls to a control plane; see <see cref="TenantState"/>. Time and size are limited, so none stalls the others.
/// </summary>
internal sealed class TenantClient(TimeProvider time)
{
    /// <exception cref="HostingException">The control plane does not answer, or refuses.</exception>
    public async Task<JsonElement> CallAsync(PodPort pod, string token, string path, JsonObject body, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(TimeSpan.FromSeconds(path == TenantState.StatePath ? 5 : 30), time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);

        // Each call has its own handler: a pool could hand it a connection that was verified for another cluster at the same address.
        using SocketsHttpHandler handler = new() { UseProxy = false, AllowAutoRedirect = false, SslOptions = TenantTls.OfClient(token) };
        using HttpClient http = new(handler) { MaxResponseContentBufferSize = 64 << 10, Timeout = Timeout.InfiniteTimeSpan };
        using HttpRequestMessage request = new(HttpMethod.Post, $"{(pod.UsesTls ? "https" : "http")}://{pod.EndPoint}{path}")
        {
            Headers = { Authorization = new("Bearer", token), ConnectionClose = true },
            Content = new StringContent(body.ToJsonString()),
        };
        try
        {
            using HttpResponseMessage response = await http.SendAsync(request, both.Token);
            JsonElement answer = JsonElement.Parse(await response.Content.ReadAsByteArrayAsync(both.Token));
            return response.IsSuccessStatusCode ? answer : throw new HostingException(answer.Text("error"));
        }
        catch (Exception e) when (e is HttpRequestException or JsonException
            || (e is OperationCanceledException && late.IsCancellationRequested))
        {
            throw new HostingException($"the control plane does not answer{(late.IsCancellationRequested ? " in time" : "")}")
            {
                IsPassing = true,
            };
        }
    }

    /// <summary>Asks a replica again if it is silent during a rotation. The manager would restart a pod that is only busy.</summary>
    public async Task<Outcome> AskAsync(PodPort pod, string token, TenantOrder order, Func<bool> isRotating, CancellationToken cancellation)
    {
        const int RotationAttempts = 4;
        Outcome outcome = await AskAsync(pod, token, order, cancellation);
        for (int attempt = 1; outcome.Refusal is not null && attempt < RotationAttempts && isRotating(); attempt++)
        {
            outcome = await AskAsync(pod, token, order, cancellation);
        }

        return outcome;
    }

    /// <summary>Asks a replica for its <see cref="TenantState"/>.</summary>
    public async Task<Outcome> AskAsync(PodPort pod, string token, TenantOrder order, CancellationToken cancellation)
    {
        try
        {
            return new Outcome { Answer = await CallAsync(pod, token, TenantState.StatePath, order.ToJson(), cancellation) };
        }
        catch (HostingException e)
        {
            return new Outcome(e.Message);
        }
    }
}
