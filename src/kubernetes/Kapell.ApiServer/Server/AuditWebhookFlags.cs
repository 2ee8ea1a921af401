using Kapell.ApiServer.Http;
using Kapell.Base;

namespace Kapell.ApiServer.Server;

/// <summary>The flags --audit-webhook-*, with upstream's defaults.</summary>
internal static class AuditWebhookFlags
{
    private const string OldBackoff = "audit-webhook-batch-initial-backoff";

    /// <returns>A function that reads the values after parsing, and returns null if no webhook is configured.</returns>
    public static Func<AuditWebhookOptions?> Add(FlagSet set)
    {
        FlagValue<string> file = set.String("audit-webhook-config-file", "", "Kubeconfig of the webhook that receives audit events.");
        FlagValue<string> mode = set.Choice(
            "audit-webhook-mode", AuditWebhookOptions.Batch,
            [AuditWebhookOptions.Batch, AuditWebhookOptions.Blocking, AuditWebhookOptions.BlockingStrict],
            "batch: send in the background; blocking: the request waits for each event; blocking-strict: a request whose first event "
                + "cannot be sent fails.");
        set.Choice("audit-webhook-version", "audit.k8s.io/v1", ["audit.k8s.io/v1"], "API version of the audit events.");
        FlagValue<TimeSpan> pause = set.Duration("audit-webhook-initial-backoff", TimeSpan.FromSeconds(10),
            "Delay before the first retry of a failed call.");
        FlagValue<TimeSpan> oldPause = set.Duration(OldBackoff, TimeSpan.FromSeconds(10),
            "Deprecated name of --audit-webhook-initial-backoff.");
        FlagValue<int> buffer = set.Int("audit-webhook-batch-buffer-size", 10_000,
            "Maximum number of queued events; further ones are dropped.");
        FlagValue<int> size = set.Int("audit-webhook-batch-max-size", 400, "Maximum number of events in a batch.");
        FlagValue<TimeSpan> wait = set.Duration("audit-webhook-batch-max-wait", TimeSpan.FromSeconds(30),
            "A batch that is not full is sent after this time.");
        FlagValue<bool> throttle = set.Bool("audit-webhook-batch-throttle-enable", true, "Rate-limit the sending of batches.");
        FlagValue<double> rate = set.Double("audit-webhook-batch-throttle-qps", 10, "Batches a second on average.");
        FlagValue<int> burst = set.Int("audit-webhook-batch-throttle-burst", 15, "Burst size of the batch rate limit.");
        FlagValue<bool> truncate = set.Bool("audit-webhook-truncate-enabled", false,
            "Drop the bodies from oversized events, and split oversized batches.");
        FlagValue<long> batchBytes = set.Long("audit-webhook-truncate-max-batch-size", 10 << 20, "Maximum bytes of a batch.");
        FlagValue<long> recordBytes = set.Long("audit-webhook-truncate-max-event-size", 100 << 10, "Maximum bytes of an event.");
        return () =>
        {
            if (file.Value.Length == 0)
            {
                return null;
            }

            foreach ((string name, double value) in ((string, double)[])
            [
                ("batch-buffer-size", buffer.Value), ("batch-max-size", size.Value), ("batch-throttle-qps", rate.Value),
                ("batch-throttle-burst", burst.Value),
                ("truncate-max-event-size", recordBytes.Value),
            ])
            {
                if (value <= 0)
                {
                    throw new FlagException($"--audit-webhook-{name} must be a positive number");
                }
            }

            if (batchBytes.Value < recordBytes.Value)
            {
                throw new FlagException(
                    "--audit-webhook-truncate-max-batch-size must be greater than --audit-webhook-truncate-max-event-size");
            }

            return new AuditWebhookOptions
            {
                ConfigFile = file.Value, Mode = mode.Value, BufferSize = buffer.Value, BatchMax = size.Value,
                BatchWait = wait.Value, InitialBackoff = (set.WasSet(OldBackoff) ? oldPause : pause).Value,
                Throttle = throttle.Value ? (rate.Value, burst.Value) : null,
                BytesMax = truncate.Value ? (batchBytes.Value, recordBytes.Value) : null,
            };
        };
    }
}
