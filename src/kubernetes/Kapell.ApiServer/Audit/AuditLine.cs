using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Audit;

/// <summary>Formats an audit event as a line of the audit log.</summary>
internal static class AuditLine
{
    /// <returns>The line without a newline; null if the event is too large even after truncation.</returns>
    public static byte[]? Of(JsonObject record, AuditLogForm form)
    {
        byte[] line = form.IsLegacy ? Encoding.UTF8.GetBytes(Legacy(record)) : JsonBytes.Of(record);
        if (form.IsLegacy || form.RecordBytesMax == 0 || line.Length <= form.RecordBytesMax)
        {
            return line;
        }

        JsonObject shorter = record.DeepClone().AsObject(); // the webhook backend may share this event
        return Truncate(shorter) <= form.RecordBytesMax ? JsonBytes.Of(shorter) : null;
    }

    /// <summary>Removes the request and response objects from an audit event, and marks it as truncated.</summary>
    /// <returns>The event's new size in bytes.</returns>
    public static int Truncate(JsonObject record)
    {
        record.Remove("requestObject");
        record.Remove("responseObject");
        record.ObjectOrNew("annotations")["audit.k8s.io/truncated"] = "true";
        return JsonBytes.Of(record).Length;
    }

    // Kubernetes: apiserver/pkg/audit/format.go EventString
    private static string Legacy(JsonObject record)
    {
        static string Groups(JsonNode? user) => string.Join(',', (user.Array("groups") ?? []).Select(static g => GoQuote.Of($"{g}")));
        JsonNode? user = record["user"], impersonated = record["impersonatedUser"];
        (string Key, string Value)[] pairs =
        [
            ("id", record.Text("auditID")), ("stage", record.Text("stage")), ("ip", $"{record["sourceIPs"]?[0]}"),
            ("method", record.Text("verb")), ("user", user.Text("username")), ("groups", Groups(user)),
            ("as", impersonated is null ? "<self>" : impersonated.Text("username")),
            ("asgroups", impersonated is null ? "<lookup>" : Groups(impersonated)), ("user-agent", record.Text("userAgent")),
            ("namespace", record["objectRef"]?["namespace"]?.ToString() ?? "<none>"), ("uri", record.Text("requestURI")),
            ("response", record["responseStatus"]?["code"]?.ToString() ?? "<deferred>"),
        ];
        return $"{record.Text("requestReceivedTimestamp")} AUDIT: {string.Join(' ', pairs.Select(p => $"{p.Key}={GoQuote.Of(p.Value)}"))}";
    }
}
