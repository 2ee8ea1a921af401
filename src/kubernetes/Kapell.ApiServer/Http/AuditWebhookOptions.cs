namespace Kapell.ApiServer.Http;

/// <summary>The settings of the audit webhook (--audit-webhook-*).</summary>
public sealed record AuditWebhookOptions
{
    /// <summary>The mode that queues audit events and sends them in batches in the background.</summary>
    public const string Batch = "batch";

    /// <summary>The mode that sends each audit event while its request waits.</summary>
    public const string Blocking = "blocking";

    /// <summary>The mode like <see cref="Blocking"/> in which a request fails if its first audit event cannot be sent.</summary>
    public const string BlockingStrict = "blocking-strict";

    /// <summary>The path of the kubeconfig that describes the webhook.</summary>
    public required string ConfigFile { get; init; }

    /// <summary>The sending mode: <see cref="Batch"/>, <see cref="Blocking"/> or <see cref="BlockingStrict"/>.</summary>
    public string Mode { get; init; } = Batch;

    /// <summary>The delay before the first retry. Each further delay is 1.5 times as long.</summary>
    public TimeSpan InitialBackoff { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The maximum number of queued events; further events are dropped.</summary>
    public int BufferSize { get; init; } = 10_000;

    /// <summary>The maximum number of events in a batch.</summary>
    public int BatchMax { get; init; } = 400;

    /// <summary>How long a partial batch waits for more events before it is sent.</summary>
    public TimeSpan BatchWait { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The rate limit in batches per second, and its burst. Null: no throttling.</summary>
    public (double Rate, int Burst)? Throttle { get; init; } = (10, 15);

    /// <summary>The maximum size in bytes of a batch and of one event. Null: no truncation.</summary>
    public (long Batch, long Record)? BytesMax { get; init; }
}
