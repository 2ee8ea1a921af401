using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Records the duration of admission webhook calls.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/metrics/metrics.go</remarks>
/// <param name="meter">Null if the server has no metrics.</param>
internal sealed class WebhookMetrics(ServerMeter? meter, TimeProvider time)
{
    private readonly Histogram<double>? _duration = meter?.Histogram("apiserver_admission_webhook_admission_duration_seconds",
        "How long admission webhooks took, by name, operation, type and whether they refused.",
        [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25]);

    /// <param name="type"><c>admit</c> for a mutating webhook, <c>validating</c> for the others.</param>
    /// <param name="call">Calls the webhook. An exception is recorded as a rejection.</param>
    public async Task<T> MeasureAsync<T>(string name, string type, AdmissionOperation operation, Func<Task<T>> call)
    {
        long began = time.GetTimestamp();
        string rejected = "true";
        try
        {
            T answer = await call();
            rejected = "false";
            return answer;
        }
        finally
        {
            _duration?.Record(time.GetElapsedTime(began).TotalSeconds, new Tag("name", name),
                new Tag("operation", operation.ToString().ToUpperInvariant()), new Tag("rejected", rejected), new Tag("type", type));
        }
    }

    /// <summary>Subtracts the duration of <paramref name="calls"/>, which may run in parallel, from the request's SLI latency.</summary>
    public async Task<T> WaitForAsync<T>(Func<Task<T>> calls)
    {
        long began = time.GetTimestamp();
        try
        {
            return await calls();
        }
        finally
        {
            MeasuredRequest.CurrentWrite?.Waited += time.GetElapsedTime(began);
        }
    }
}
