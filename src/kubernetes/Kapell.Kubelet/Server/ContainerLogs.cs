using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>The options of a container log request, parsed from its query string.</summary>
internal sealed record LogRequest
{
    public bool Follow { get; init; }

    public bool Previous { get; init; }

    public bool Timestamps { get; init; }

    public long TailLines { get; init; } = -1;

    public long LimitBytes { get; init; } = long.MaxValue;

    public DateTimeOffset Since { get; init; } = DateTimeOffset.MinValue;

    /// <summary>The stream to return: <c>stdout</c>, <c>stderr</c>, or empty for both.</summary>
    public string Stream { get; init; } = "";

    /// <exception cref="FormatException">A query parameter is invalid.</exception>
    public static LogRequest Read(IQueryCollection query, DateTimeOffset now)
    {
        bool Flag(string name) => query.TryGetValue(name, out var v) && v.ToString() is "true" or "1" or "";
        long Number(string name, long absent) =>
            query.TryGetValue(name, out var v) ? long.Parse(v.ToString(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture)
                : absent;
        long seconds = Number("sinceSeconds", -1);
        long bytes = Number("limitBytes", long.MaxValue);
        long tail = Number("tailLines", -1);
        if (bytes < 1 || (query.ContainsKey("tailLines") && tail < 0) || (query.ContainsKey("sinceSeconds") && seconds < 1))
        {
            throw new FormatException("limitBytes and sinceSeconds must be greater than 0, tailLines not negative");
        }

        return new LogRequest
        {
            Follow = Flag("follow"), Previous = Flag("previous"), Timestamps = Flag("timestamps"), TailLines = tail, LimitBytes = bytes,
            Stream = query["stream"].ToString() switch { "Stdout" => "stdout", "Stderr" => "stderr", _ => "" },
            Since = seconds > 0 ? now.PlusSeconds(-seconds)
                : query.TryGetValue("sinceTime", out var t)
                ? DateTimeOffset.Parse(t.ToString(), CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal)
                : DateTimeOffset.MinValue,
        };
    }
}

/// <summary>Serves container logs from the CRI log files, optionally following them until the container exits.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kuberuntime/logs</remarks>
[SupportedOSPlatform("linux")]
internal sealed class ContainerLogs(RuntimeReader reader, KubeletOptions options, TimeProvider time)
{
    public async Task ServeAsync(HttpContext context, Pod pod, string container)
    {
        LogRequest request;
        try
        {
            request = LogRequest.Read(context.Request.Query, time.GetUtcNow());
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            await KubeletServer.TextAsync(context, 422, "Unable to decode the request for container logs: " + e.Message);
            return;
        }

        RuntimePod runtime = await reader.PodAsync(pod.Uid, context.RequestAborted);
        (ContainerInfo? info, string error) = Choose(pod, runtime, container, request.Previous);
        if (info is null || info.LogPath.Length == 0)
        {
            await KubeletServer.TextAsync(context, 400, error);
            return;
        }

        context.Response.ContentType = "text/plain";
        context.Features.Get<IHttpResponseBodyFeature>()?.DisableBuffering();
        await context.Response.StartAsync(context.RequestAborted);
        await new LogFollower(options.PodLogsDir, time).CopyAsync(
            info.LogPath, request, context.Response.Body, cancel => IsRunningAsync(pod.Uid, info.Id, cancel), context.RequestAborted);
    }

    // Kubernetes: pkg/kubelet/kubelet_pods.go validateContainerLogStatus
    internal static (ContainerInfo?, string) Choose(Pod pod, RuntimePod runtime, string container, bool previous)
    {
        if (pod.Find(container) is null)
        {
            return (null, $"container \"{container}\" in pod \"{pod.Name}\" is not available");
        }

        ContainerInfo? latest = runtime.Latest(container);
        if (previous)
        {
            // While a container waits to be restarted, its latest exited instance is the "previous" one.
            bool waits = latest is { State: RunState.Exited } && WaitingReason(pod, container).Length > 0;
            ContainerInfo? last = waits ? latest : runtime.Previous(container);
            return (last, $"previous terminated container \"{container}\" in pod \"{pod.Name}\" not found");
        }

        // Between the creation of a new instance and its start, the log is still that of the former one.
        ContainerInfo? started = latest is { State: RunState.Running or RunState.Exited } ? latest : runtime.Previous(container);
        string reason = WaitingText(WaitingReason(pod, container));
        return (started, $"container \"{container}\" in pod \"{pod.Name}\" is waiting to start: {reason}");
    }

    private static string WaitingText(string reason) => reason switch
    {
        "ErrImagePull" => "image can't be pulled",
        "ImagePullBackOff" => "trying and failing to pull image",
        "" => "ContainerCreating",
        _ => reason,
    };

    /// <summary>The reason of the container's Waiting state; empty if it is not waiting.</summary>
    private static string WaitingReason(Pod pod, string container)
    {
        foreach (string list in (ReadOnlySpan<string>)["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"])
        {
            foreach (System.Text.Json.JsonElement status in Machinery.JsonElementReading.Items(pod.Object.Status, list))
            {
                if (Machinery.JsonElementReading.Text(status, "name") == container)
                {
                    return Machinery.JsonElementReading.Text(Machinery.JsonElementReading.Get(status, "state", "waiting"), "reason");
                }
            }
        }

        return "";
    }

    private async Task<bool> IsRunningAsync(string uid, string id, CancellationToken cancellation) =>
        (await reader.PodAsync(uid, cancellation)).Containers.Any(c => c.Id == id && c.State == RunState.Running);
}

/// <summary>Parses CRI log lines (<c>time stream tag text</c>) and collects the output that the request selects.</summary>
internal sealed class LogLines(LogRequest request)
{
    private long _left = request.LimitBytes;
    private bool _reached = request.Since == DateTimeOffset.MinValue;
    private bool _inside; // true after a partial line: the next entry continues the same output line

    public MemoryStream Output { get; } = new();

    public bool Full => _left <= 0;

    /// <returns>The number of bytes consumed. An incomplete last line is consumed only in the final call.</returns>
    public int Take(ReadOnlySpan<byte> bytes, bool final)
    {
        int used = 0;
        while (used < bytes.Length && !Full)
        {
            int end = bytes[used..].IndexOf((byte)'\n');
            if (end < 0 && !final)
            {
                break;
            }

            int length = end < 0 ? bytes.Length - used : end;
            Line(bytes.Slice(used, length));
            used += end < 0 ? length : length + 1;
        }

        return used;
    }

    private void Line(ReadOnlySpan<byte> line)
    {
        int first = line.IndexOf((byte)' ');
        int second = first < 0 ? -1 : line[(first + 1)..].IndexOf((byte)' ') + first + 1;
        if (first <= 0 || second <= first)
        {
            return; // Not a log line; upstream skips it too.
        }

        ReadOnlySpan<byte> stamp = line[..first];
        ReadOnlySpan<byte> stream = line[(first + 1)..second];
        ReadOnlySpan<byte> rest = line[(second + 1)..];
        int third = rest.IndexOf((byte)' ');
        ReadOnlySpan<byte> tag = third < 0 ? rest : rest[..third];
        ReadOnlySpan<byte> text = third < 0 ? [] : rest[(third + 1)..];
        if (!_reached && DateTimeOffset.TryParse(Encoding.ASCII.GetString(stamp), CultureInfo.InvariantCulture, out DateTimeOffset at))
        {
            _reached = at >= request.Since;
        }

        if (!_reached || (request.Stream.Length > 0 && !stream.SequenceEqual(Encoding.ASCII.GetBytes(request.Stream))))
        {
            return;
        }

        bool partial = tag.Length > 0 && tag[0] == 'P';
        if (request.Timestamps && !_inside)
        {
            WriteStamp(stamp);
            Write(" "u8);
        }

        Write(text);
        if (!partial)
        {
            Write("\n"u8);
        }

        _inside = partial;
    }

    /// <summary>Writes a time with nine decimals, as upstream does. The runtime leaves out the zeros at their end.</summary>
    private void WriteStamp(ReadOnlySpan<byte> stamp)
    {
        const int SecondsEnd = 19; // the length of 2026-01-02T03:04:05
        ReadOnlySpan<byte> zeros = ".000000000"u8;
        int fraction = stamp.Length > SecondsEnd ? stamp[SecondsEnd..].IndexOfAny("Z+-"u8) : -1;
        if (fraction < 0 || fraction >= zeros.Length)
        {
            Write(stamp);
            return;
        }

        Write(stamp[..(SecondsEnd + fraction)]);
        Write(zeros[fraction..]);
        Write(stamp[(SecondsEnd + fraction)..]);
    }

    private void Write(ReadOnlySpan<byte> bytes)
    {
        int count = (int)Math.Min(bytes.Length, _left);
        Output.Write(bytes[..count]);
        _left -= count;
    }
}
