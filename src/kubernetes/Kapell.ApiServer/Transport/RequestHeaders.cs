using System.Buffers;
using System.Text;
using System.Text.Unicode;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Transport;

/// <summary>
/// Turns HTTP/2 header fields into a request. <see cref="RequestFields"/> has refused bad names and control characters. What else could
/// change the meaning of a request that is proxied as HTTP/1.1 is refused here.
/// </summary>
/// <remarks>RFC 9113 §8.2, §8.3</remarks>
internal static class RequestHeaders
{
    /// <summary>The characters of a method or a field's name (RFC 9110 §5.6.2).</summary>
    public static readonly SearchValues<char> Token =
        SearchValues.Create("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~");

    /// <returns>The status that refuses the request; null if it is well-formed.</returns>
    public static int? Read(IReadOnlyList<HpackHeader> fields, IHttpRequestFeature request)
    {
        if (fields.Count > Http2Server.HeadersMax)
        {
            return StatusCodes.Status431RequestHeaderFieldsTooLarge;
        }

        IHeaderDictionary headers = request.Headers;
        (int bytes, int regular, string? authority) = (0, 0, null);
        bool hasScheme = false;
        for (int i = 0; i < fields.Count; i++)
        {
            HpackHeader field = fields[i];
            if ((bytes += field.Size) > Http2Server.HeaderBytesMax)
            {
                return StatusCodes.Status431RequestHeaderFieldsTooLarge;
            }

            if (TextOf(field) is not { } text)
            {
                return StatusCodes.Status400BadRequest;
            }

            switch (field.Kind)
            {
                case FieldKind.Method: request.Method = text; break;
                case FieldKind.Scheme: hasScheme = text is "https" or "http"; break;
                case FieldKind.Path: request.RawTarget = text; break;
                case FieldKind.Authority: authority = text; break;
                case FieldKind.Regular: (headers[field.NameText], regular) = (text, regular + 1); break;
            }
        }

        if (headers.Count < regular)
        {
            JoinRepeated(fields, headers);
        }

        if (authority is not null)
        {
            headers.Host = authority;
        }

        int query = request.RawTarget.IndexOf('?', StringComparison.Ordinal);
        (request.Path, request.QueryString) = query < 0 ? (request.RawTarget, "")
            : (request.RawTarget[..query], request.RawTarget[query..]);
        bool isWellFormed = request.Method.Length > 0 && !request.Method.AsSpan().ContainsAnyExcept(Token)
            && hasScheme && headers.TE.ToString().ToLowerInvariant() is "" or "trailers"
            && request.Path.StartsWith('/') && !request.RawTarget.AsSpan().ContainsAny(' ', '\t')
            && !request.Path.Contains("%00", StringComparison.Ordinal)
            && !headers.Host.ToString().AsSpan().ContainsAnyExceptInRange('!', '~')
            && (headers.ContentLength is not null || !headers.ContainsKey("content-length"));
        return isWellFormed ? null : StatusCodes.Status400BadRequest;
    }

    /// <returns>Null if the value is not UTF-8.</returns>
    private static string? TextOf(HpackHeader field) =>
        Ascii.IsValid(field.Value) ? field.ValueText : Utf8.IsValid(field.Value) ? Encoding.UTF8.GetString(field.Value) : null;

    private static void JoinRepeated(IReadOnlyList<HpackHeader> fields, IHeaderDictionary headers)
    {
        foreach (IGrouping<string, string?> same in fields.Where(static f => f.Kind == FieldKind.Regular)
            .GroupBy(static f => f.NameText, TextOf))
        {
            // A client may split one Cookie header into its pairs.
            headers[same.Key] = same.Key == "cookie" ? string.Join("; ", same) : new StringValues([.. same]);
        }
    }
}
