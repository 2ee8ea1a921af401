using System.Globalization;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>The representation that the <c>as</c> parameter of the Accept header requests.</summary>
internal enum Transform
{
    None,
    Table,
    PartialMetadata,
    PartialMetadataList,
    Discovery,
}

/// <summary>The response format negotiated from the Accept header.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/negotiation</remarks>
/// <param name="Version">The transform's version: v1, v1beta1, v2 or v2beta1.</param>
internal sealed record OutputFormat(bool Yaml, Transform Transform, string Version, bool Pretty)
{
    private const string Accepted = "only the following media types are accepted: application/json, application/yaml";

    public bool Protobuf { get; init; }

    public string ContentType => Protobuf ? ProtobufEnvelope.MediaType : Yaml ? "application/yaml" : "application/json";

    /// <summary>Chooses the first format of the client's that can be served.</summary>
    /// <param name="hasProtobuf">True if the kind has a protobuf encoding. PartialObjectMetadata always has one.</param>
    /// <exception cref="StatusException">406: no accepted media type is supported.</exception>
    public static OutputFormat Negotiate(HttpRequest request, Func<Transform, string, bool> allowed, bool hasProtobuf = false)
    {
        bool pretty = IsPretty(request);
        string accept = request.Headers.Accept.ToString();
        if (accept is "" or "application/json" or "application/json, */*")
        {
            return new OutputFormat(false, Transform.None, "", pretty);
        }

        string[] clauses = accept.Split(',');
        foreach (string clause in accept.Contains("q=", StringComparison.Ordinal) ? [.. clauses.OrderByDescending(Quality)] : clauses)
        {
            if (!TryClause(clause, pretty, out OutputFormat format)
                || (format.Transform != Transform.None && !allowed(format.Transform, format.Version)))
            {
                continue;
            }

            if (!format.Protobuf)
            {
                return format;
            }

            if (format.Transform is Transform.PartialMetadata or Transform.PartialMetadataList
                || (format.Transform == Transform.None && hasProtobuf))
            {
                return format with { Pretty = false };
            }
        }

        throw new StatusException(Status.NotAcceptable(hasProtobuf ? $"{Accepted}, {ProtobufEnvelope.MediaType}" : Accepted));
    }

    /// <summary>The format of error responses: JSON, unless the client prefers YAML or accepts only protobuf.</summary>
    public static OutputFormat ForErrors(HttpRequest request) =>
        new(request.Headers.Accept.ToString().StartsWith("application/yaml", StringComparison.OrdinalIgnoreCase), Transform.None, "",
            IsPretty(request))
        {
            Protobuf = request.Headers.Accept == ProtobufEnvelope.MediaType,
        };

    private static double Quality(string clause) =>
        clause.Split(';', StringSplitOptions.TrimEntries).FirstOrDefault(static p => p is ['q', '=', ..]) is { } given
            && double.TryParse(given.AsSpan(2), CultureInfo.InvariantCulture, out double quality) ? quality : 1;

    private static bool TryClause(string clause, bool pretty, out OutputFormat format)
    {
        string[] parts = clause.Split(';', StringSplitOptions.TrimEntries);
        string type = parts[0].ToLowerInvariant();
        string target = "";
        string group = "";
        string version = "";
        foreach (string parameter in parts.Skip(1))
        {
            int equals = parameter.IndexOf('=', StringComparison.Ordinal);
            (string name, string value) = equals < 0 ? (parameter, "") : (parameter[..equals], parameter[(equals + 1)..]);
            switch (name)
            {
                case "as": target = value; break;
                case "g": group = value; break;
                case "v": version = value; break;
                case "pretty": pretty = RequestInfo.IsTrue(value); break;
                default: break;
            }
        }

        Transform transform = (target, group) switch
        {
            ("", _) => Transform.None,
            ("Table", "meta.k8s.io") => Transform.Table,
            ("PartialObjectMetadata", "meta.k8s.io") => Transform.PartialMetadata,
            ("PartialObjectMetadataList", "meta.k8s.io") => Transform.PartialMetadataList,
            ("APIGroupDiscoveryList", "apidiscovery.k8s.io") => Transform.Discovery,
            _ => (Transform)(-1),
        };
        format = new OutputFormat(type == "application/yaml", transform, version, pretty) { Protobuf = type == ProtobufEnvelope.MediaType };
        return transform >= 0 && (format.Protobuf || type is "application/json" or "application/yaml" or "*/*" or "application/*");
    }

    /// <summary>True for ?pretty=true and, as upstream, by default for curl, Wget and browsers.</summary>
    private static bool IsPretty(HttpRequest request)
    {
        if (request.Query.TryGetValue("pretty", out var values))
        {
            return RequestInfo.IsTrue(values[0]);
        }

        string agent = request.Headers.UserAgent.ToString();
        return agent.StartsWith("curl", StringComparison.Ordinal) || agent.StartsWith("Wget", StringComparison.Ordinal)
            || agent.StartsWith("Mozilla/5.0", StringComparison.Ordinal);
    }
}
