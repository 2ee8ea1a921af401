using System.Collections.Concurrent;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Rpc.Metrics;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>
/// Counts gRPC calls by method and status code, and their messages and bytes, for the metrics that etcd's interceptors export.
/// </summary>
/// <param name="measures">True to also record the duration of calls, by method.</param>
public sealed class CallCounter(bool measures = false)
{
    // The client chooses its client-api-version header, so bound the number and the length of these metric labels.
    private const int VersionsMax = 64;
    private const int VersionLengthMax = 32;
    private const string UnknownVersion = "unknown";

    private readonly ConcurrentDictionary<string, MethodCount> _methods = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, VersionCount> _versions = new(StringComparer.Ordinal);
    private long _received;
    private long _sent;

    /// <summary>The total bytes of gRPC messages received from clients.</summary>
    public long BytesReceived => Interlocked.Read(ref _received);

    /// <summary>The total bytes of gRPC messages sent to clients.</summary>
    public long BytesSent => Interlocked.Read(ref _sent);

    /// <summary>
    /// Started calls by full method name and kind (unary, bidi_stream, server_stream). Methods that were never called are listed with zero,
    /// so that a rate has a first sample.
    /// </summary>
    public IEnumerable<(string Method, string Kind, long Calls)> Started => Methods().Select(static m => (m.Method, m.Kind, m.Started));

    /// <summary>Completed calls by full method name, kind and status code.</summary>
    public IEnumerable<(string Method, string Kind, StatusCode Code, long Calls)> Handled => Methods().SelectMany(static m =>
        Enumerable.Range(0, MethodCount.Codes).Select(c => (m.Method, m.Kind, (StatusCode)c, m.Handled(c))));

    /// <summary>The number of messages received, by full method name and kind.</summary>
    public IEnumerable<(string Method, string Kind, long Messages)> MessagesReceived =>
        Methods().Select(static m => (m.Method, m.Kind, m.Received));

    /// <summary>The number of messages sent, by full method name and kind.</summary>
    public IEnumerable<(string Method, string Kind, long Messages)> MessagesSent =>
        Methods().Select(static m => (m.Method, m.Kind, m.Sent));

    /// <summary>Histograms of call duration in seconds, by method. Empty unless durations are recorded.</summary>
    public IEnumerable<(string Method, string Kind, Histogram Times)> Times =>
        Methods().Where(static m => m.Times is not null).Select(static m => (m.Method, m.Kind, m.Times!));

    /// <summary>Duration in seconds of the requests that read or change the store, by etcd's name for the request type.</summary>
    internal IEnumerable<(string Type, OutcomeTimes Times)> Requests => Methods()
        .Where(static m => m.Started > 0 && m.Requests is not null).Select(static m => (m.RequestType!, m.Requests!))
        .OrderBy(static r => r.Item1, StringComparer.Ordinal);

    /// <summary>Call counts by the API version that the client reports (the client-api-version header).</summary>
    public IEnumerable<(string Version, long Unary, long Streams)> Clients =>
        _versions.OrderBy(static v => v.Key, StringComparer.Ordinal).Select(static v => (v.Key, v.Value.Unary, v.Value.Streams));

    internal MethodCount Of(string method, string kind) =>
        _methods.GetOrAdd(method, name => new MethodCount(name, kind, measures ? NewTimes() : null));

    internal VersionCount OfClient(string? version)
    {
        string name = version is { Length: > 0 and <= VersionLengthMax } said
            && said.All(static c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '+') ? said : UnknownVersion;
        return _versions.TryGetValue(name, out VersionCount? known) ? known
            : _versions.GetOrAdd(_versions.Count < VersionsMax ? name : UnknownVersion, static _ => new VersionCount());
    }

    internal void Received(long bytes) => Interlocked.Add(ref _received, bytes);

    internal void Sent(long bytes) => Interlocked.Add(ref _sent, bytes);

    // The default buckets (DefBuckets) of Prometheus' Go client.
    private static Histogram NewTimes() => new(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10);

    private IEnumerable<MethodCount> Methods() => _methods.Values.OrderBy(static m => m.Method, StringComparer.Ordinal);
}

/// <summary>Counts the calls of all clients that report one API version.</summary>
internal sealed class VersionCount
{
    private long _unary;
    private long _streams;

    public long Unary => Interlocked.Read(ref _unary);

    public long Streams => Interlocked.Read(ref _streams);

    public void Begin(bool stream) => Interlocked.Increment(ref stream ? ref _streams : ref _unary);
}

/// <summary>The call and message counters of one gRPC method.</summary>
internal sealed class MethodCount(string method, string kind, Histogram? times)
{
    private static readonly string[] Services = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/etcdserverpb.Maintenance/Alarm",
        "/etcdserverpb.Auth/"];
    public const int Codes = 17;
    private readonly long[] _handled = new long[Codes];
    private long _started;
    private long _received;
    private long _sent;

    public string Method => method;

    public string Kind => kind;

    public long Started => Interlocked.Read(ref _started);

    /// <summary>The number of messages received from clients.</summary>
    public long Received => Interlocked.Read(ref _received);

    /// <summary>The number of messages sent to clients.</summary>
    public long Sent => Interlocked.Read(ref _sent);

    /// <summary>The histogram of call durations; null unless durations are recorded.</summary>
    public Histogram? Times => times;

    /// <summary>etcd's name for this method's request type; null if the request does not go to the store.</summary>
    /// <remarks>etcd: server/etcdserver/v3_server.go getRequestType</remarks>
    public string? RequestType { get; } = TypeOf(method, kind);

    /// <summary>Request durations by outcome; null when <see cref="RequestType"/> is null.</summary>
    public OutcomeTimes? Requests { get; } = TypeOf(method, kind) is null ? null
        : new OutcomeTimes(static () => Histogram.Exponential(0.001, 2, 14));

    public long Handled(int code) => Interlocked.Read(ref _handled[code]);

    public void Start() => Interlocked.Increment(ref _started);

    public void MessageReceived() => Interlocked.Increment(ref _received);

    public void MessageSent() => Interlocked.Increment(ref _sent);

    public void End(StatusCode code) => Interlocked.Increment(ref _handled[Math.Clamp((int)code, 0, Codes - 1)]);

    private static string? TypeOf(string method, string kind)
    {
        if (kind != "unary" || !Services.Any(s => method.StartsWith(s, StringComparison.Ordinal)))
        {
            return null;
        }

        string name = method[(method.LastIndexOf('/') + 1)..];
        return name == "Compact" ? "Compaction"
            : name.StartsWith("User", StringComparison.Ordinal) || name.StartsWith("Role", StringComparison.Ordinal) ? "Auth" + name
            : name;
    }
}
