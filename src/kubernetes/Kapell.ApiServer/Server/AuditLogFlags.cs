using Kapell.ApiServer.Http;
using Kapell.Base;

namespace Kapell.ApiServer.Server;

/// <summary>The --audit-log-* flags for the format of the audit log.</summary>
internal static class AuditLogFlags
{
    private const string Queued = "in the mode batch, one writer takes the records from a queue of 10,000 as they come";

    /// <returns>A function that reads the values after parsing.</returns>
    public static Func<AuditLogForm> Add(FlagSet set)
    {
        FlagValue<string> format = set.Choice("audit-log-format", "json", ["json", "legacy"], "json, or legacy for key=\"value\" pairs.");
        set.Choice("audit-log-version", "audit.k8s.io/v1", ["audit.k8s.io/v1"], "API version of the audit events.");
        FlagValue<bool> compress = set.Bool("audit-log-compress", false, "Compress rotated audit logs with gzip.");
        FlagValue<bool> truncate = set.Bool("audit-log-truncate-enabled", false, "Drop the bodies from oversized audit events.");
        FlagValue<long> bytes = set.Long("audit-log-truncate-max-event-size", 100 << 10,
            "Size in bytes above which an event is truncated.");
        set.String("audit-log-mode", "blocking",
            "blocking: each request writes its own records. batch: they are queued, and dropped if the queue is full.");
        set.NoEffect("audit-log-truncate-max-batch-size", 10 << 20, Queued);
        set.NoEffect("audit-log-batch-buffer-size", 10_000, Queued);
        set.NoEffect("audit-log-batch-max-size", 1, Queued);
        set.NoEffect("audit-log-batch-max-wait", TimeSpan.Zero, Queued);
        set.NoEffect("audit-log-batch-throttle-enable", false, Queued);
        set.NoEffect("audit-log-batch-throttle-qps", 0.0, Queued);
        set.NoEffect("audit-log-batch-throttle-burst", 0, Queued);
        return () => set.ValueOf("audit-log-mode") is not ("blocking" or "batch") and string mode
            ? throw new FlagException($"--audit-log-mode={mode} is refused: a request does not fail when its record cannot be written to "
                + "the file; write blocking or batch, or use a webhook with --audit-webhook-mode=blocking-strict")
            : bytes.Value <= 0 ? throw new FlagException("--audit-log-truncate-max-event-size must be a positive number")
            : new AuditLogForm(format.Value == "legacy", compress.Value, truncate.Value ? bytes.Value : 0,
                IsBatched: set.ValueOf("audit-log-mode") == "batch");
    }
}
