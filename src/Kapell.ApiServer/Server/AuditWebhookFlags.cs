using Kapell.ApiServer.Http;
using Kapell.Base;

namespace Kapell.ApiServer.Server;

/// <summary>The flags --audit-webhook-*, with upstream's defaults.</summary>
internal static class AuditWebhookFlags
{
    /// <returns>A function that reads the values after parsing, and returns null if no webhook is configured.</returns>
    public static Func<AuditWebhookOptions?> Add(FlagSet set)
    {
        FlagValue<string> file = set.String("audit-webhook-config-file", "", "Kubeconfig of a server that audit records are sent to.");
        FlagValue<string> mode = set.Choice(
            "audit-webhook-mode", AuditWebhookOptions.Batch,
            [AuditWebhookOptions.Batch, AuditWebhookOptions.Blocking, AuditWebhookOptions.BlockingStrict],
            "batch: many at a time, beside the requests; blocking: each before its answer; blocking-strict: a request whose first record "
                + "is not taken fails.");
        set.Choice("audit-webhook-version", "audit.k8s.io/v1", ["audit.k8s.io/v1"], "Version of the records.");
        FlagValue<TimeSpan> pause = set.Duration("audit-webhook-initial-backoff", TimeSpan.FromSeconds(10),
            "The pause after the first failure.");
        FlagValue<int> buffer = set.Int("audit-webhook-batch-buffer-size", 10_000, "So many records wait at most; further ones are lost.");
        FlagValue<int> size = set.Int("audit-webhook-batch-max-size", 400, "Records in a batch at most.");
        FlagValue<TimeSpan> wait = set.Duration("audit-webhook-batch-max-wait", TimeSpan.FromSeconds(30),
            "A batch that is not full is sent after this time.");
        FlagValue<bool> throttle = set.Bool("audit-webhook-batch-throttle-enable", true, "Whether batches are held back.");
        FlagValue<double> rate = set.Double("audit-webhook-batch-throttle-qps", 10, "Batches a second on average.");
        FlagValue<int> burst = set.Int("audit-webhook-batch-throttle-burst", 15, "Batches at once after a quiet time.");
        FlagValue<bool> truncate = set.Bool("audit-webhook-truncate-enabled", false,
            "Whether large records lose their objects, and large batches are split.");
        FlagValue<long> batchBytes = set.Long("audit-webhook-truncate-max-batch-size", 10 << 20, "Bytes of a batch.");
        FlagValue<long> recordBytes = set.Long("audit-webhook-truncate-max-event-size", 100 << 10, "Bytes of a record.");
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
                ConfigFile = file.Value, Mode = mode.Value, InitialBackoff = pause.Value, BufferSize = buffer.Value, BatchMax = size.Value,
                BatchWait = wait.Value,
                Throttle = throttle.Value ? (rate.Value, burst.Value) : null,
                BytesMax = truncate.Value ? (batchBytes.Value, recordBytes.Value) : null,
            };
        };
    }
}
