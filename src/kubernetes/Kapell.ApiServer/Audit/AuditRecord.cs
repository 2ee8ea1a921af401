using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Audit;

/// <summary>Builds the audit events of one request, one per stage.</summary>
internal sealed class AuditRecord
{
    private const int BodyBytesMax = 3 << 20;
    private readonly HttpContext _context;
    private readonly RequestInfo _info;
    private readonly UserInfo _user;
    private readonly AuditDecision _decision;
    private readonly DateTimeOffset _received;
    private byte[] _request = [];
    private CopiedStream? _answer;

    public AuditRecord(HttpContext context, RequestInfo info, UserInfo user, AuditDecision decision, DateTimeOffset received) =>
        (_context, _info, _user, _decision, _received) = (context, info, user, decision, received);

    public bool Wants(string stage) => !_decision.OmitStages.Contains(stage);

    /// <summary>Captures the request and response bodies if the audit level requires them. Streams are not captured.</summary>
    public async Task PrepareAsync(bool isStream, CancellationToken cancellation)
    {
        if (_decision.Level >= AuditLevel.Request && !isStream && _context.Request.ContentLength is not 0
            && _context.Request.Method is not ("GET" or "HEAD"))
        {
            _request = await RequestBodies.ReadAsync(_context.Request, cancellation);
            _context.Request.Body = new MemoryStream(_request);
        }

        if (_decision.Level == AuditLevel.RequestResponse && !isStream)
        {
            _context.Response.Body = _answer = new CopiedStream(_context.Response.Body, BodyBytesMax);
        }
    }

    public JsonObject At(string stage, DateTimeOffset now)
    {
        UserInfo? caller = _context.Features.Get<Impersonator>()?.User;
        JsonObject record = new()
        {
            ["kind"] = "Event", ["apiVersion"] = "audit.k8s.io/v1", ["level"] = _decision.Level.ToString(),
            ["auditID"] = _context.Response.Headers["Audit-Id"].ToString(),
            ["stage"] = stage,
            ["requestURI"] = (_context.Request.PathBase + _context.Request.Path).ToUriComponent()
                + _context.Request.QueryString.ToUriComponent(),
            ["verb"] = _info.Verb,
            ["user"] = UserJson.Of(caller ?? _user), ["sourceIPs"] = new JsonArray(ClientAddress.Of(_context)),
            ["userAgent"] = _context.Request.Headers.UserAgent.ToString(),
        };
        if (caller is not null)
        {
            record["impersonatedUser"] = UserJson.Of(_user);
        }

        if (_info.IsResourceRequest)
        {
            record["objectRef"] = Reference();
        }

        if (stage != "RequestReceived")
        {
            record["responseStatus"] = new JsonObject { ["metadata"] = new JsonObject(), ["code"] = _context.Response.StatusCode };
            Add(record, "requestObject", _request);
            Add(record, "responseObject", _answer?.Copy ?? []);
        }

        record["requestReceivedTimestamp"] = Time(_received);
        record["stageTimestamp"] = Time(now);
        JsonObject annotations = [];
        foreach ((string key, string value) in _context.AuditAnnotations().OrderBy(static a => a.Key, StringComparer.Ordinal))
        {
            annotations[key] = value;
        }

        if (annotations.Count > 0)
        {
            record["annotations"] = annotations;
        }

        return record;
    }

    private static string Time(DateTimeOffset t) => t.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.ffffff'Z'", CultureInfo.InvariantCulture);

    private JsonObject Reference()
    {
        JsonObject reference = [];
        foreach ((string field, string value) in new[]
        {
            ("resource", _info.Resource), ("namespace", _info.Namespace), ("name", _info.Name), ("apiGroup", _info.Group),
            ("apiVersion", _info.Version), ("subresource", _info.Subresource),
        })
        {
            if (value.Length > 0)
            {
                reference[field] = value;
            }
        }

        return reference;
    }

    private void Add(JsonObject record, string field, byte[] body)
    {
        try
        {
            if (body.Length > 0)
            {
                string type = field == "requestObject" ? RequestBodies.MediaType(_context.Request)
                    : body.AsSpan().StartsWith(ProtobufEnvelope.Magic) ? ProtobufEnvelope.MediaType : "application/json";
                JsonObject json = RequestBodies.ParseForeign(RequestBodies.ToJson(body, type));
                if (_decision.OmitManagedFields)
                {
                    (json["metadata"] as JsonObject)?.Remove("managedFields");
                }

                record[field] = json;
            }
        }
        catch (Exception e) when (e is JsonException or StatusException)
        {
            // A body that is not a JSON object is left out of the event.
        }
    }
}
