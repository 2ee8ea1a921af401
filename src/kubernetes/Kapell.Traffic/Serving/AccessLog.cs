using System.Buffers;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Serving;

/// <summary>
/// Writes one line of JSON for each request, in batches. A slow or full disk loses lines, and never delays a request. Queries are left
/// out, because they often hold tokens.
/// </summary>
/// <param name="write">Writes whole lines.</param>
internal sealed class AccessLog(Action<ReadOnlySpan<byte>> write, TimeProvider time)
{
    private const int WaitingBytesMax = 4 << 20, FieldLengthMax = 1024;
    private static readonly TimeSpan GatherFor = TimeSpan.FromMilliseconds(250);
    private readonly Lock _gate = new(); // guards _waiting and _timer
    private readonly Lock _writing = new();
    private ArrayBufferWriter<byte> _waiting = new();
    private ITimer? _timer;
    private long _lost;

    public long LostLines => Volatile.Read(ref _lost);

    public void Add(HttpContext context, IngressBackend? backend, TimeSpan duration)
    {
        lock (_gate)
        {
            if (_waiting.WrittenCount > WaitingBytesMax)
            {
                Interlocked.Increment(ref _lost);
                return;
            }

            _timer ??= time.CreateTimer(_ => Flush(), null, GatherFor, Timeout.InfiniteTimeSpan);
            WriteEntry(context, backend, duration);
            _waiting.Write("\n"u8);
        }
    }

    public void Flush()
    {
        lock (_writing)
        {
            ArrayBufferWriter<byte> lines;
            lock (_gate)
            {
                _timer?.Dispose();
                (lines, _waiting, _timer) = (_waiting, new ArrayBufferWriter<byte>(), null);
            }

            try
            {
                write(lines.WrittenSpan);
            }
            catch (IOException)
            {
                Interlocked.Add(ref _lost, lines.WrittenSpan.Count((byte)'\n'));
            }
        }
    }

    private static ReadOnlySpan<char> Cut(string text) => text.AsSpan(0, Math.Min(text.Length, FieldLengthMax));

    private void WriteEntry(HttpContext context, IngressBackend? backend, TimeSpan duration)
    {
        HttpRequest request = context.Request;
        using Utf8JsonWriter json = new(_waiting);
        json.WriteStartObject();
        json.WriteString("time", KubeTime.FormatMicro(time.GetUtcNow()));
        json.WriteString("client", context.Connection.RemoteIpAddress?.ToString());
        json.WriteString("method", Cut(request.Method));
        json.WriteString("scheme", request.Scheme);
        json.WriteString("host", Cut(request.Headers.Host.ToString()));
        json.WriteString("path", Cut(SentTarget.Of(context).Path));
        json.WriteString("protocol", request.Protocol);
        json.WriteNumber("status", context.Response.StatusCode);
        if (context.Response.ContentLength is { } length)
        {
            json.WriteNumber("length", length);
        }

        json.WriteNumber("seconds", Math.Round((decimal)duration.TotalSeconds, 6));
        if (backend?.Owner is { } owner)
        {
            json.WriteString("route", $"{owner.Kind}/{owner.Key}");
            json.WriteString("service", backend.Service.Name);
        }

        json.WriteString("userAgent", Cut(request.Headers.UserAgent.ToString()));
        json.WriteEndObject();
    }
}
