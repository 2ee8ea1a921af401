using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.Client;

/// <summary>The metrics of work queues, leader election and REST clients, with the names, labels and buckets of client-go.</summary>
internal static class ClientMeters
{
    private const string Label = "name";
    private static readonly Meter Meter = new(Failures.MeterName);
    private static readonly ConcurrentDictionary<string, Func<(int Depth, long Adds)>> Queues = new(StringComparer.Ordinal);
    private static readonly ConcurrentDictionary<string, int> Leases = new(StringComparer.Ordinal);
    private static readonly InstrumentAdvice<double> QueueBuckets =
        new() { HistogramBucketBoundaries = [1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 0.001, 0.01, 0.1, 1, 10, 100, 1000] };

    private static readonly Counter<long> Requests = Meter.CreateCounter<long>("rest_client_requests", null,
        "HTTP requests to the API server, by status code, host and method.");
    private static readonly Histogram<double> RequestDurations = Meter.CreateHistogram("rest_client_request_duration_seconds", null,
        "Time until the API server began to answer, by host and method.", null,
        new InstrumentAdvice<double> { HistogramBucketBoundaries = [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60] });
    private static readonly Counter<long> Retries = Meter.CreateCounter<long>("workqueue_retries", null,
        "Keys requeued after a failure.");
    private static readonly Histogram<double> QueueDurations = Meter.CreateHistogram("workqueue_queue_duration_seconds", null,
        "How long a key waited in a work queue for a worker.", null, QueueBuckets);
    private static readonly Histogram<double> WorkDurations = Meter.CreateHistogram("workqueue_work_duration_seconds", null,
        "How long a worker took for one key.", null, QueueBuckets);

    static ClientMeters()
    {
        Meter.CreateObservableGauge("workqueue_depth",
            static () => Queues.Select(static q => new Measurement<long>(q.Value().Depth, new Tag(Label, q.Key))), null,
            "Keys that wait for a worker.");
        Meter.CreateObservableCounter("workqueue_adds",
            static () => Queues.Select(static q => new Measurement<long>(q.Value().Adds, new Tag(Label, q.Key))), null,
            "Keys added to a work queue; one that waits already is not counted again.");
        Meter.CreateObservableGauge("leader_election_master_status",
            static () => Leases.Select(static l => new Measurement<long>(l.Value, new Tag(Label, l.Key))), null,
            "1 while this process holds the lease of that name, otherwise 0.");
    }

    /// <summary>Publishes a queue's depth and add count. A later queue of the same name replaces it.</summary>
    public static void Watch(string queue, Func<(int Depth, long Adds)> counts) => Queues[queue] = counts;

    public static void Lease(string name, bool isLeader) => Leases[name] = isLeader ? 1 : 0;

    /// <param name="code">The HTTP status code, or null if there was no response.</param>
    public static void Request(HttpRequestMessage request, int? code, TimeSpan took)
    {
        if (Requests.Enabled)
        {
            Tag host = new("host", request.RequestUri is { IsAbsoluteUri: true } uri ? uri.Authority : "");
            Requests.Add(1, new Tag("code", (object?)code ?? "<error>"), host, new Tag("method", request.Method.Method));
            RequestDurations.Record(took.TotalSeconds, host, new Tag("verb", request.Method.Method));
        }
    }

    public static void Dequeued(string queue, TimeSpan waited) => QueueDurations.Record(waited.TotalSeconds, new Tag(Label, queue));

    public static void Worked(string queue, TimeSpan took, bool again)
    {
        Tag name = new(Label, queue);
        WorkDurations.Record(took.TotalSeconds, name);
        if (again)
        {
            Retries.Add(1, name);
        }
    }
}
