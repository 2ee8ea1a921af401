using System.Text.Json.Nodes;

namespace Kapell.ApiServer.Audit;

/// <summary>An audit backend: the log file or a webhook.</summary>
internal interface IAuditSink
{
    /// <returns>False if the event was not recorded and the request must therefore fail (mode blocking-strict).</returns>
    ValueTask<bool> WriteAsync(JsonObject record, CancellationToken cancellation);
}
