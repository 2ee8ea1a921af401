using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Http;

/// <summary>The options of a list or watch request (metav1.ListOptions).</summary>
internal sealed record ListOptions
{
    public LabelSelector Labels { get; init; } = LabelSelector.Everything;

    public FieldSelector Fields { get; init; } = FieldSelector.Everything;

    public string ResourceVersion { get; init; } = "";

    public string ResourceVersionMatch { get; init; } = "";

    public long Limit { get; init; }

    public string Continue { get; init; } = "";

    public long? TimeoutSeconds { get; init; }

    public bool AllowWatchBookmarks { get; init; }

    public bool? SendInitialEvents { get; init; }

    /// <exception cref="StatusException">400 or 422 in upstream's words.</exception>
    public static ListOptions Parse(IQueryCollection query, bool watch)
    {
        ListOptions options = new()
        {
            Labels = LabelSelector.Parse(query.First("labelSelector")),
            Fields = FieldSelector.Parse(query.First("fieldSelector")),
            ResourceVersion = query.First("resourceVersion"),
            ResourceVersionMatch = query.First("resourceVersionMatch"),
            Limit = QueryOptions.Number(query, "limit") ?? 0,
            Continue = query.First("continue"),
            TimeoutSeconds = QueryOptions.Number(query, "timeoutSeconds"),
            AllowWatchBookmarks = query.Flag("allowWatchBookmarks"),
            SendInitialEvents = query.ContainsKey("sendInitialEvents") ? query.Flag("sendInitialEvents") : null,
        };
        options.Validate(watch);
        return options;
    }

    /// <summary>The resourceVersion as a number; null when none is given.</summary>
    public long? Revision =>
        ResourceVersion.Length == 0 ? null
        : ulong.TryParse(ResourceVersion, NumberStyles.None, CultureInfo.InvariantCulture, out ulong n) && n <= long.MaxValue ? (long)n
        : throw new StatusException(Status.BadRequest(
            $"Invalid value for resourceVersion: \"{ResourceVersion}\": strconv.ParseUint: parsing \"{ResourceVersion}\": invalid syntax"));

    // Kubernetes: apimachinery/pkg/apis/meta/internalversion/validation/validation.go
    private void Validate(bool watch)
    {
        List<FieldError> errors = [];
        FieldPath match = FieldPath.New("resourceVersionMatch");
        if (watch)
        {
            ValidateWatch(match, errors);
        }
        else
        {
            ValidateMatch(match, errors);
            if (SendInitialEvents is not null)
            {
                errors.Add(FieldError.Forbidden(FieldPath.New("sendInitialEvents"), "sendInitialEvents is forbidden for list"));
            }
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", "ListOptions"), "", errors));
        }
    }

    private void ValidateWatch(FieldPath match, List<FieldError> errors)
    {
        if (SendInitialEvents is not null && ResourceVersionMatch != "NotOlderThan")
        {
            errors.Add(FieldError.Forbidden(match, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"));
        }

        if (ResourceVersionMatch.Length == 0)
        {
            return;
        }

        if (SendInitialEvents is null)
        {
            errors.Add(FieldError.Forbidden(match, "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"));
        }

        if (ResourceVersionMatch != "NotOlderThan")
        {
            errors.Add(FieldError.NotSupported(match, ResourceVersionMatch, ["NotOlderThan"]));
        }

        if (Continue.Length > 0)
        {
            errors.Add(FieldError.Forbidden(match, "resourceVersionMatch is forbidden when continue is provided"));
        }
    }

    private void ValidateMatch(FieldPath match, List<FieldError> errors)
    {
        if (ResourceVersionMatch.Length == 0)
        {
            return;
        }

        if (ResourceVersion.Length == 0)
        {
            errors.Add(FieldError.Forbidden(match, "resourceVersionMatch is forbidden unless resourceVersion is provided"));
        }

        if (Continue.Length > 0)
        {
            errors.Add(FieldError.Forbidden(match, "resourceVersionMatch is forbidden when continue is provided"));
        }

        if (ResourceVersionMatch is not ("Exact" or "NotOlderThan"))
        {
            errors.Add(FieldError.NotSupported(match, ResourceVersionMatch, ["Exact", "NotOlderThan", ""]));
        }

        if (ResourceVersionMatch == "Exact" && ResourceVersion == "0")
        {
            errors.Add(FieldError.Forbidden(match, "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\""));
        }
    }
}

/// <summary>Parses the options of write requests from the query and, for deletes, from the body.</summary>
internal static class QueryOptions
{
    public static long? Number(IQueryCollection query, string name) => query.First(name) is { Length: > 0 } text ? ParseNumber(text) : null;

    /// <exception cref="StatusException">422 for a value other than All.</exception>
    public static bool DryRun(StringValues values, string optionsKind) => values.Count > 0 && DryRun(values.AsEnumerable(), optionsKind);

    private static bool DryRun(IEnumerable<string?> values, string optionsKind)
    {
        string[] given = [.. values.Select(static v => v ?? "")];
        if (given.Any(v => v != "All"))
        {
            throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", optionsKind), "",
                [FieldError.NotSupported(FieldPath.New("dryRun"), new JsonArray([.. given.Select(v => (JsonNode)v)]), ["All"])]));
        }

        return given.Length > 0;
    }

    public static FieldValidation Validation(IQueryCollection query, string optionsKind) => query.First("fieldValidation") switch
    {
        "" or "Warn" => FieldValidation.Warn,
        "Ignore" => FieldValidation.Ignore,
        "Strict" => FieldValidation.Strict,
        var other => throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", optionsKind), "",
            [FieldError.NotSupported(FieldPath.New("fieldValidation"), other, ["Ignore", "Strict", "Warn"])])),
    };

    /// <summary>The fieldManager parameter, or else the user agent up to its first slash.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers managerOrUserAgent</remarks>
    public static string FieldManager(HttpRequest request, string optionsKind)
    {
        string manager = request.Query.First("fieldManager");
        if (manager.Length == 0)
        {
            string agent = request.Headers.UserAgent.ToString();
            agent = agent.IndexOf('/', StringComparison.Ordinal) is >= 0 and int slash ? agent[..slash] : agent;
            agent = agent.AsSpan().ContainsAnyExceptInRange(' ', '~') ? string.Concat(agent.Where(static c => !char.IsControl(c))) : agent;
            return agent.Length > 0 ? agent[..Math.Min(agent.Length, 128)] : "unknown";
        }

        List<FieldError> errors = [];
        ObjectMetaValidation.ValidateFieldManager(manager, FieldPath.New("fieldManager"), errors);
        return errors.Count == 0 ? manager
            : throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", optionsKind), "", errors));
    }

    /// <summary>Parses DeleteOptions from the body, or from the query if the body is empty.</summary>
    /// <exception cref="StatusException">400 for a value of the wrong type, which is never treated as absent or zero.</exception>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/delete.go</remarks>
    public static (DeleteOptions Options, bool DryRun) Delete(byte[] body, IQueryCollection query)
    {
        if (body.Length == 0)
        {
            return (DeleteOfQuery(query), DryRun(query["dryRun"], "DeleteOptions"));
        }

        JsonObject json = RequestBodies.ParseTyped(body, "v1", "DeleteOptions");
        if (json.Text("kind") is not ("" or "DeleteOptions"))
        {
            throw new StatusException(Status.BadRequest("decoded object cannot be converted to DeleteOptions"));
        }

        JsonObject? preconditions = json.Object("preconditions");
        DeleteOptions options = new()
        {
            GracePeriodSeconds = json["gracePeriodSeconds"].AsLong(),
            PropagationPolicy = json["propagationPolicy"].AsText(),
            OrphanDependents = json["orphanDependents"] is null ? null : json.Bool("orphanDependents"),
            Preconditions = preconditions is null ? null : new(preconditions["uid"].AsText(), preconditions["resourceVersion"].AsText()),
        };
        return (options, DryRun((json.Array("dryRun") ?? []).Select(static value => value.AsText()), "DeleteOptions"));
    }

    /// <remarks>Kubernetes: apimachinery/pkg/apis/meta/v1/conversion.go</remarks>
    private static DeleteOptions DeleteOfQuery(IQueryCollection query)
    {
        string? Given(string name) => query.ContainsKey(name) ? query.First(name) : null;
        string? Filled(string name) => query.First(name) is { Length: > 0 } value ? value : null;
        return new DeleteOptions
        {
            GracePeriodSeconds = Given("gracePeriodSeconds") is { } seconds ? ParseNumber(seconds) : null,
            PropagationPolicy = Given("propagationPolicy"),
            OrphanDependents = Given("orphanDependents") is { } orphans ? RequestInfo.IsTrue(orphans) : null,
            Preconditions = new Preconditions(Filled("uid"), Filled("resourceVersion")),
        };
    }

    private static long ParseNumber(string text) =>
        long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number)
            ? number
            : throw new StatusException(Status.BadRequest($"strconv.ParseInt: parsing \"{text}\": invalid syntax"));
}
