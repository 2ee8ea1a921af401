using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Audit;

/// <summary>Sends audit events to a webhook: in background batches, or in the blocking modes one by one while the request waits.</summary>
/// <remarks>Kubernetes: apiserver/plugin/pkg/audit webhook, buffered and truncate</remarks>
internal sealed class AuditWebhook(RemoteServer server, AuditWebhookOptions options, TimeProvider time, ILogger log) : IAuditSink
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    // The time allowed for sending the remaining events at shutdown.
    private static readonly TimeSpan LastPatience = TimeSpan.FromSeconds(5);

    private readonly Channel<JsonObject> _records =
        Channel.CreateBounded<JsonObject>(
            new BoundedChannelOptions(options.BufferSize) { FullMode = BoundedChannelFullMode.Wait, SingleReader = true });

    private readonly TokenBucket? _bucket = options.Throttle is { } throttle ? new(throttle.Rate, throttle.Burst) : null;
    private readonly long _began = time.GetTimestamp();

    public async ValueTask<bool> WriteAsync(JsonObject record, CancellationToken cancellation)
    {
        if (options.Mode != AuditWebhookOptions.Batch)
        {
            return await SendAsync([record], cancellation) || options.Mode != AuditWebhookOptions.BlockingStrict;
        }

        if (!_records.Writer.TryWrite(record))
        {
            Failures.Count("audit");
        }

        return true;
    }

    /// <summary>Sends batches until stopped, then flushes the queue.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        HashSet<Task> sending = [];
        using CancellationTokenSource end = new(Timeout.InfiniteTimeSpan, time);
        try
        {
            while (true)
            {
                await ThrottleAsync(stopping);
                List<JsonObject> batch = await CollectAsync(stopping);
                sending.RemoveWhere(static s => s.IsCompleted);
                sending.Add(SendAsync(batch, end.Token));
            }
        }
        finally
        {
            end.CancelAfter(LastPatience);
            List<JsonObject> rest = [];
            while (_records.Reader.TryRead(out JsonObject? record))
            {
                rest.Add(record);
            }

            await Task.WhenAll([.. sending, .. rest.Chunk(options.BatchMax).Select(c => SendAsync(c, end.Token))]);
        }
    }

    /// <summary>Collects events until the batch is full or the batch wait has passed.</summary>
    private async Task<List<JsonObject>> CollectAsync(CancellationToken stopping)
    {
        List<JsonObject> batch = [await _records.Reader.ReadAsync(stopping)];
        using CancellationTokenSource wait = new(Waits.ForTimer(options.BatchWait), time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, wait.Token);
        try
        {
            while (batch.Count < options.BatchMax)
            {
                batch.Add(await _records.Reader.ReadAsync(either.Token));
            }
        }
        catch (OperationCanceledException)
        {
            // The batch wait has passed or the server is stopping: send the partial batch.
            return batch;
        }

        return batch;
    }

    private async Task ThrottleAsync(CancellationToken stopping)
    {
        TimeSpan wait = _bucket?.Reserve(time.GetElapsedTime(_began)) ?? TimeSpan.Zero;
        if (wait > TimeSpan.Zero)
        {
            await time.DelayAsync(wait, stopping);
        }
    }

    private async Task<bool> SendAsync(IReadOnlyList<JsonObject> records, CancellationToken cancellation)
    {
        try
        {
            foreach (JsonArray items in Split(records))
            {
                JsonObject list = new() { ["kind"] = "EventList", ["apiVersion"] = "audit.k8s.io/v1", ["metadata"] = new JsonObject(),
                    ["items"] = items };
                await server.AskAsync(list, Patience, cancellation, options.InitialBackoff);
            }

            return true;
        }
        catch (Exception e) when (e is RemoteFailedException or OperationCanceledException)
        {
            Failures.Count("audit");
            HttpLog.RemoteFailed(log, $"{records.Count} audit records are lost", e.Message);
            return false;
        }
    }

    private IEnumerable<JsonArray> Split(IReadOnlyList<JsonObject> records)
    {
        JsonArray items = [];
        long bytes = 0;
        foreach (JsonObject record in records)
        {
            JsonObject item = record.DeepClone().AsObject();
            long size = options.BytesMax is null ? 0 : JsonBytes.Of(item).Length;
            if (options.BytesMax is { } most)
            {
                size = size > most.Record ? AuditLine.Truncate(item) : size;
                if (size > most.Record)
                {
                    Failures.Count("audit");
                    continue;
                }

                if (items.Count > 0 && bytes + size > most.Batch)
                {
                    yield return items;
                    (items, bytes) = ([], 0);
                }
            }

            items.Add((JsonNode)item);
            bytes += size;
        }

        if (items.Count > 0)
        {
            yield return items;
        }
    }
}
