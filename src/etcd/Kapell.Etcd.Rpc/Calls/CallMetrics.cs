using Grpc.Core;
using Kapell.Base;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>Writes the metrics of client calls under the names that Go's Prometheus interceptors use.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/metrics.go, go-grpc-middleware/providers/prometheus</remarks>
internal static class CallMetrics
{
    public static void Write(MetricsText text, CallCounter calls)
    {
        text.Counter("etcd_network_client_grpc_received_bytes_total", "Incoming gRPC traffic of clients, in bytes.",
            calls.BytesReceived);
        text.Counter("etcd_network_client_grpc_sent_bytes_total", "Outgoing gRPC traffic to clients, in bytes.", calls.BytesSent);
        text.Counters("etcd_server_client_requests_total", "Unary calls and streams, by the API version that the client states.",
            calls.Clients.SelectMany(static c => new[]
        {
            ($"type=\"unary\",client_api_version=\"{MetricsText.Escape(c.Version)}\"", c.Unary),
            ($"type=\"stream\",client_api_version=\"{MetricsText.Escape(c.Version)}\"", c.Streams),
        }).Where(static c => c.Item2 > 0));
        text.Histograms(
            "etcd_server_request_duration_seconds", "Seconds from a request to its answer, by type and outcome.",
            calls.Requests.SelectMany(static r => r.Times.Show($"type=\"{r.Type}\",")));
        WriteMethods(text, calls);
    }

    /// <summary>Writes the per-method grpc_server_* metrics, which the proxy exports too.</summary>
    public static void WriteMethods(MetricsText text, CallCounter calls)
    {
        text.Counters("grpc_server_started_total", "Calls that have begun, by method.",
            calls.Started.Select(static s => (Labels(s.Method, s.Kind), s.Calls)));
        text.Counters(
            "grpc_server_handled_total", "Calls that have ended, by method and status code.",
            calls.Handled.Select(static h => ($"grpc_code=\"{NameOf(h.Code)}\"," + Labels(h.Method, h.Kind), h.Calls)));
        text.Counters(
            "grpc_server_msg_received_total", "Request messages, by method.",
            calls.MessagesReceived.Select(static m => (Labels(m.Method, m.Kind), m.Messages)));
        text.Counters(
            "grpc_server_msg_sent_total", "Response messages, by method.",
            calls.MessagesSent.Select(static m => (Labels(m.Method, m.Kind), m.Messages)));
        text.Histograms(
            "grpc_server_handling_seconds",
            "Seconds from a call's start to its end, by method.",
            calls.Times.Select(static t => (Labels(t.Method, t.Kind), t.Times)));
    }

    // Go spells this status code with one "l".
    private static string NameOf(StatusCode code) => code == StatusCode.Cancelled ? "Canceled" : code.ToString();

    /// <summary>Builds the metric labels from a method name of the form "/service/name".</summary>
    private static string Labels(string method, string kind)
    {
        int slash = method.LastIndexOf('/');
        return $"grpc_method=\"{method[(slash + 1)..]}\",grpc_service=\"{method[..slash].TrimStart('/')}\",grpc_type=\"{kind}\"";
    }
}
