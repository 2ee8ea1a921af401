using System.IO.Compression;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Http;
using Kapell.Kube.Tests.Server;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>One request and its response, which may be streamed or arrive after the clock has advanced.</summary>
internal sealed class Exchange : IHttpUpgradeFeature, IHttpRequestLifetimeFeature
{
    private const int TextMax = 6000;
    private readonly DefaultHttpContext _context = new();
    private readonly TaskCompletionSource _aborted = new();
    private readonly ScriptedRequest _request;
    private readonly Func<byte[]> _received;
    private readonly Action<byte[]> _receive;
    private readonly JsonNode? _before;
    private Task _served = Task.CompletedTask;
    private Stream? _upgraded;
    private int _told = -1; // response bytes that News has returned; -1 until it has returned the status

    public Exchange(ScriptedServer server, ScriptedRequest request)
    {
        _request = request;
        _before = request.Method == "POST" ? Flow.TryJson(Encoding.UTF8.GetString(request.Body))
            : request is { Method: "PUT" or "PATCH" or "DELETE", Target: { } target } && request.Fields.Length == 0
            ? server.Quietly(() => new Exchange(server, ScriptedRequest.Admin("GET", target)).Json) : null;
        MemoryStream answer = new();
        (_received, _receive) = (answer.ToArray, bytes => answer.Write(bytes));
        Prepare(answer);
        server.Loop.Inside(() => _served = ServeAsync(server));
        server.Loop.Settle();
        if (request.Verb == "GIVEN" && Code == 201 && _before?["status"] is { } status)
        {
            string patch = $$"""{"status":{{status.ToJsonString()}}}""";
            Exchange set = new(server, ScriptedRequest.Admin("PATCH", request.Target + "/status", patch));
            Assert.True(set.Code == 200, $"the status was refused: {set.Text}");
        }
    }

    public bool IsDone => _served.IsCompleted;

    public int Code => _context.Response.StatusCode;

    public string ETag => _context.Response.Headers.ETag.ToString().Trim('"');

    public JsonNode? Json => Flow.TryJson(Text);

    public bool IsUpgradableRequest => _context.Request.Headers.Upgrade.Count > 0;

    public CancellationToken RequestAborted { get; set; }

    private string Text => Encoding.UTF8.GetString(Unzipped());

    public void Abort() => _aborted.TrySetResult();

    /// <summary>Writes to an upgraded connection; an empty text closes it.</summary>
    public void Send(string text)
    {
        if (text.Length == 0)
        {
            _upgraded!.Dispose();
            return;
        }

        _upgraded!.Write(Encoding.Latin1.GetBytes(text));
    }

    public Task<Stream> UpgradeAsync()
    {
        (DuplexStream here, _upgraded) = DuplexStream.Pair();
        _context.Response.StatusCode = StatusCodes.Status101SwitchingProtocols;
        _ = ReceiveAsync(_upgraded);
        return Task.FromResult<Stream>(here);
    }

    /// <summary>Returns the part of the response that has arrived since the last call.</summary>
    public IEnumerable<string> News()
    {
        if (IsDone)
        {
            _served.GetAwaiter().GetResult();
        }

        bool isStream = _upgraded is not null || _request.Path.Contains("watch", StringComparison.Ordinal) && Code == 200;
        if (_told < 0 && IsDone && !isStream)
        {
            return _request.Verb == "GIVEN" && Code == 201 ? [] : [$"{Code} {Shown()}".TrimEnd(), .. Beside()];
        }

        byte[] all = _received();
        if (_told < 0 && all.Length == 0 && !IsDone && _upgraded is null)
        {
            return [];
        }

        string fresh = Encoding.Latin1.GetString(all.AsSpan(Math.Max(_told, 0)));
        string[] head = _told < 0 ? [$"{Code}", .. Beside()] : [];
        _told = all.Length;
        IEnumerable<string> pieces = _upgraded is not null ? fresh.Length > 0 ? [Words.Escape(fresh)] : []
            : fresh.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(l => Flow.TryJson(l) is { } json ? Fields(json) : Words.Escape(l));
        return [.. head, .. pieces, .. IsDone ? ["ends"] : Array.Empty<string>()];
    }

    private void Prepare(Stream answer)
    {
        string[] target = _request.Path.Split('?', 2);
        _context.Features.Set<IHttpUpgradeFeature>(this);
        _context.Features.Set<IHttpRequestLifetimeFeature>(this);
        _context.Connection.RemoteIpAddress = IPAddress.Parse("192.0.2.9");
        _context.Request.Method = _request.Method;
        _context.Request.Host = new HostString("api.example");
        _context.Request.Path = PathString.FromUriComponent(target[0]);
        _context.Request.QueryString = new QueryString(target.Length > 1 ? "?" + target[1] : "");
        _context.Request.Body = new MemoryStream(_request.Body);
        _context.Request.ContentLength = _request.Body.Length;
        _context.Response.Body = answer;
        foreach ((string name, string value) in _request.Headers)
        {
            if (name is "cert" or "proxy")
            {
                _context.Features.Set(new CallerCertificate(TestKeys.Client(value), name == "cert" ? null : "not of users",
                    name == "proxy" ? null : "not of proxies"));
            }
            else
            {
                _context.Request.Headers.Append(name, value);
            }
        }

        if (_context.Request.Headers.TransferEncoding.Count > 0)
        {
            _context.Request.ContentLength = null;
        }
    }

    private async Task ServeAsync(ScriptedServer server)
    {
        using CancellationTokenSource gone = new();
        RequestAborted = gone.Token;
        Task served = server.HandleAsync(_context);
        if (await Task.WhenAny(served, _aborted.Task) != served)
        {
            await gone.CancelAsync();
        }

        await served;
        await _context.Response.BodyWriter.FlushAsync(CancellationToken.None);
    }

    private async Task ReceiveAsync(Stream connection)
    {
        byte[] buffer = new byte[4096];
        while (await connection.ReadAsync(buffer) is var count and > 0)
        {
            _receive(buffer[..count]);
        }
    }

    private byte[] Unzipped()
    {
        if (_context.Response.Headers.ContentEncoding != "gzip")
        {
            return _received();
        }

        using GZipStream zip = new(new MemoryStream(_received()), CompressionMode.Decompress);
        using MemoryStream plain = new();
        zip.CopyTo(plain);
        return plain.ToArray();
    }

    /// <summary>
    /// Formats the body: the message of a failure, the server's changes to a written object, or else the requested fields.
    /// </summary>
    private string Shown()
    {
        string fields = _request.Fields;
        JsonNode? json = Json;
        if (json is JsonObject refusal && fields != "*" && $"{json["kind"]} {json["status"]}" == "Status Failure")
        {
            return Refusal(refusal);
        }

        if (fields is "hash" or "-")
        {
            return fields == "-" ? "" : $"{Unzipped().Length} bytes {Convert.ToHexStringLower(SHA256.HashData(Unzipped()))[..16]}";
        }

        if (fields.StartsWith("grep ", StringComparison.Ordinal))
        {
            return string.Join("\\n", Text.Split('\n').Where(l => Regex.IsMatch(l, fields[5..])));
        }

        if (json is null || fields == "text")
        {
            return Words.Escape(Text.Length > TextMax ? Text[..TextMax] + "..." : Text);
        }

        if (fields.Length > 0 || _before is null || $"{json["kind"]}" == "Status" || $"{_before["kind"]}" == "Status")
        {
            return Fields(json);
        }

        string[] usual = _request.Target is null ? [] : ["kind=", "apiVersion=", "metadata.namespace="];
        return string.Join(' ', Flow.Changes(Flow.Tidy(_before), Flow.Tidy(json), "")
            .Where(c => !Array.Exists(usual, u => c.StartsWith(u, StringComparison.Ordinal))));
    }

    /// <summary>Formats a failure Status: its reason and message, and its details only if they add to the message.</summary>
    private static string Refusal(JsonObject status)
    {
        string message = $"{status["message"]}";
        bool IsSaid(JsonNode? node) => node switch
        {
            JsonObject o => o.All(p => IsSaid(p.Value)),
            JsonArray list => list.All(IsSaid),
            _ => node?.GetValueKind() != System.Text.Json.JsonValueKind.Number && message.Contains($"{node}", StringComparison.Ordinal),
        };
        bool repeats = IsSaid(status["details"]) || message.Contains(" is invalid: ", StringComparison.Ordinal);
        return $"{status["reason"]}: {Words.Escape(message)}{(repeats ? "" : " " + Flow.Of(status["details"]))}";
    }

    private string Fields(JsonNode json) => _request.Fields.Length > 0 ? Flow.Picked(json, _request.Fields) : Flow.Of(Flow.Tidy(json));

    /// <summary>Formats headers and audit annotations. Those common to all responses are shown only with the whole body.</summary>
    private IEnumerable<string> Beside()
    {
        long? length = _context.Response.ContentLength;
        Assert.True(length is null || !IsDone || _request.Method == "HEAD" || length == _received().Length, "Content-Length is wrong");
        bool IsUsual(string name, string value) => name is "Content-Length" || (_request.Fields != "*" && (name is "Audit-Id"
            || name.StartsWith("X-Kubernetes-PF", StringComparison.Ordinal) || name == "X-Content-Type-Options"
            || value is "no-cache, private" or "application/json" or "text/plain; charset=utf-8"));
        return _context.Response.Headers.SelectMany(h => h.Value.Where(v => !IsUsual(h.Key, v!)).Select(v => $"{h.Key}: {v}"))
            .Concat(_context.AuditAnnotations().Select(static a => $"audit {a.Key}: {a.Value}").Order(StringComparer.Ordinal));
    }
}
