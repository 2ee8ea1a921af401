using System.Text.Json.Nodes;
using Kapell.Base;

namespace Kapell.Machinery;

/// <summary>One cause in <see cref="Status.Causes"/>: reason, message and the field's path.</summary>
public sealed record StatusCause(string Reason, string Message, string Field);

/// <summary>
/// The result of a request that returns no object, usually an error (metav1.Status): HTTP code, CamelCase reason, message and details. The
/// factory methods use upstream's messages.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/errors</remarks>
public sealed record Status
{
    /// <summary>The HTTP status code.</summary>
    public required int Code { get; init; }

    /// <summary>The machine-readable reason, such as <c>NotFound</c> or <c>Conflict</c>; empty for success.</summary>
    public required string Reason { get; init; }

    /// <summary>The human-readable description.</summary>
    public required string Message { get; init; }

    /// <summary>The name of the object that the answer is about; may be empty.</summary>
    public string Name { get; init; } = "";

    /// <summary>The API group of the object's resource; empty for the core group.</summary>
    public string Group { get; init; } = "";

    /// <summary>The <c>details.kind</c>: upstream puts the plural resource here for most errors and the kind for Invalid.</summary>
    public string Kind { get; init; } = "";

    /// <summary>The uid of the object that the answer is about; may be empty.</summary>
    public string Uid { get; init; } = "";

    /// <summary>How long the server asks the client to wait before a retry; 0 if it does not.</summary>
    public int RetryAfterSeconds { get; init; }

    /// <summary>The <c>metadata.continue</c> token with which a paginated list can resume after its original token expired.</summary>
    public string Continue { get; init; } = "";

    /// <summary>The individual causes, such as one per invalid field.</summary>
    public IReadOnlyList<StatusCause> Causes { get; init; } = [];

    /// <summary>True unless the code is a success code, 200 to 206.</summary>
    public bool IsFailure => Code is < 200 or > 206;

    /// <summary>404: the object does not exist.</summary>
    public static Status NotFound(GroupResource resource, string name) => new()
    {
        Code = 404, Reason = "NotFound", Message = $"{resource} \"{name}\" not found", Group = resource.Group, Kind = resource.Resource,
        Name = name,
    };

    /// <summary>409: an object of this name exists.</summary>
    public static Status AlreadyExists(GroupResource resource, string name) => new()
    {
        Code = 409, Reason = "AlreadyExists", Message = $"{resource} \"{name}\" already exists", Group = resource.Group,
        Kind = resource.Resource, Name = name,
    };

    /// <summary>409: the write conflicts with the stored object.</summary>
    public static Status Conflict(GroupResource resource, string name, string why) => new()
    {
        Code = 409, Reason = "Conflict", Message = $"Operation cannot be fulfilled on {resource} \"{name}\": {why}", Group = resource.Group,
        Kind = resource.Resource, Name = name,
    };

    /// <summary>409: the request's resourceVersion is stale (optimistic concurrency).</summary>
    public static Status ObjectModified(GroupResource resource, string name) =>
        Conflict(resource, name, "the object has been modified; please apply your changes to the latest version and try again");

    /// <summary>403: authorization or admission refuses the request.</summary>
    public static Status Forbidden(GroupResource resource, string name, string why) => new()
    {
        Code = 403, Reason = "Forbidden", Group = resource.Group, Kind = resource.Resource, Name = name,
        Message = resource.Resource.Length == 0 ? $"forbidden: {why}"
            : name.Length == 0 ? $"{resource} is forbidden: {why}"
            : $"{resource} \"{name}\" is forbidden: {why}",
    };

    /// <summary>401: the caller is not authenticated.</summary>
    public static Status Unauthorized(string message = "Unauthorized") => new() { Code = 401, Reason = "Unauthorized", Message = message };

    /// <summary>400: the request is malformed.</summary>
    public static Status BadRequest(string message) => new() { Code = 400, Reason = "BadRequest", Message = message };

    /// <summary>500: the server failed.</summary>
    public static Status InternalError(string message) => new()
    {
        Code = 500, Reason = "InternalError", Message = $"Internal error occurred: {message}", Causes = [new StatusCause("", message, "")],
    };

    /// <summary>405: the resource does not support this verb.</summary>
    public static Status MethodNotSupported(GroupResource resource, string action) => new()
    {
        Code = 405, Reason = "MethodNotAllowed", Message = $"{action} is not supported on resources of kind \"{resource}\"",
        Group = resource.Group, Kind = resource.Resource,
    };

    /// <summary>410: a resourceVersion or continue token is too old.</summary>
    public static Status Expired(string message) => new() { Code = 410, Reason = "Expired", Message = message };

    /// <summary>413: the body exceeds the size limit.</summary>
    public static Status TooLarge(string message) => new() { Code = 413, Reason = "RequestEntityTooLarge", Message = message };

    /// <summary>415: the body's content type is not supported.</summary>
    public static Status UnsupportedMediaType(string message) => new() { Code = 415, Reason = "UnsupportedMediaType", Message = message };

    /// <summary>406: none of the accepted content types can be served.</summary>
    public static Status NotAcceptable(string message) => new() { Code = 406, Reason = "NotAcceptable", Message = message };

    /// <summary>429: the server is overloaded and did not run the request.</summary>
    public static Status TooManyRequests(string message, int retryAfterSeconds) => new()
    {
        Code = 429, Reason = "TooManyRequests", Message = message, RetryAfterSeconds = retryAfterSeconds,
    };

    /// <summary>503: the server or one of its backends is temporarily unavailable.</summary>
    public static Status ServiceUnavailable(string message) => new() { Code = 503, Reason = "ServiceUnavailable", Message = message };

    /// <summary>504: the request did not end in time, and may still take effect.</summary>
    public static Status Timeout(string message, int retryAfterSeconds) => new()
    {
        Code = 504, Reason = "Timeout", Message = "Timeout: " + message, RetryAfterSeconds = retryAfterSeconds,
    };

    /// <summary>
    /// 422: the object failed validation. Each field error becomes a cause; the message lists several errors in brackets.
    /// </summary>
    public static Status Invalid(GroupKind kind, string name, IReadOnlyList<FieldError> errors)
    {
        string[] texts = [.. errors.Select(e => e.ToString()).Distinct(StringComparer.Ordinal)];
        string list = texts.Length switch { 0 => "<nil>", 1 => texts[0], _ => "[" + string.Join(", ", texts) + "]" };
        return new()
        {
            Code = 422, Reason = "Invalid", Message = $"{kind} \"{name}\" is invalid: {list}", Group = kind.Group, Kind = kind.Kind,
            Name = name,
            Causes = [.. errors.Select(e => new StatusCause(e.Reason, e.Body, e.Path.ToString()))],
        };
    }

    /// <summary>Serializes the status as a v1 Status object.</summary>
    public JsonObject ToJson()
    {
        JsonObject json = new()
        {
            ["kind"] = "Status", ["apiVersion"] = "v1", ["metadata"] = new JsonObject(), ["status"] = IsFailure ? "Failure" : "Success",
        };
        AddText(json["metadata"]!.AsObject(), "continue", Continue);
        if (Message.Length > 0)
        {
            json["message"] = Message;
        }

        if (Reason.Length > 0)
        {
            json["reason"] = Reason;
        }

        JsonObject details = new();
        AddText(details, "name", Name);
        AddText(details, "group", Group);
        AddText(details, "kind", Kind);
        AddText(details, "uid", Uid);
        if (Causes.Count > 0)
        {
            JsonArray causes = [];
            foreach (StatusCause cause in Causes)
            {
                JsonObject one = new();
                AddText(one, "reason", cause.Reason);
                AddText(one, "message", cause.Message);
                AddText(one, "field", cause.Field);
                causes.Add((JsonNode)one);
            }

            details["causes"] = causes;
        }

        if (RetryAfterSeconds > 0)
        {
            details["retryAfterSeconds"] = RetryAfterSeconds;
        }

        if (details.Count > 0)
        {
            json["details"] = details;
        }

        json["code"] = Code;
        return json;
    }

    private static void AddText(JsonObject json, string name, string value)
    {
        if (value.Length > 0)
        {
            json[name] = value;
        }
    }
}

/// <summary>
/// A request failed with this <see cref="Status"/>. The API server throws it to refuse a request, the client when it gets such an answer.
/// </summary>
public sealed class StatusException(Status status) : Exception(status.Message), IExpectedFailure
{
    /// <summary>The server's answer, with its reason and causes.</summary>
    public Status Status { get; } = status;

    /// <summary>The HTTP status code.</summary>
    public int Code => Status.Code;

    /// <summary>True if the object or its resource does not exist.</summary>
    public bool IsNotFound => Status.Reason == "NotFound";

    /// <summary>True if the object changed since it was read, or another field manager owns a field.</summary>
    public bool IsConflict => Status.Reason == "Conflict";

    /// <summary>
    /// True if the object with the request's UID no longer exists: it was deleted, or recreated under the same name. Any other conflict is
    /// only a concurrent write, and the request can be retried.
    /// </summary>
    public bool IsGoneOrReplaced => IsNotFound
        || (Code == 422 && Status.Causes.Any(static cause => cause.Field == "metadata.uid"))
        || (IsConflict && (Message.Contains("UID in precondition", StringComparison.Ordinal)
            || Message.Contains("UID in the precondition", StringComparison.Ordinal)));

    /// <summary>True if a creation failed because the name is taken.</summary>
    public bool IsAlreadyExists => Status.Reason == "AlreadyExists";

    /// <summary>True for 410 Gone: the resourceVersion is too old, and the client must list again.</summary>
    public bool IsGone => Status.Code == 410;
}
