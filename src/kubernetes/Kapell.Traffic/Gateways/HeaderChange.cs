using System.Net.Http.Headers;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Gateways;

/// <summary>One step of a header modifier.</summary>
/// <param name="Value">Null removes the header.</param>
/// <param name="Appends">True to keep the values that the header has.</param>
internal sealed record HeaderChange(string Name, string? Value, bool Appends)
{
    private static readonly string[] Framing = ["Content-Length", "Transfer-Encoding", "Connection", "Upgrade"];

    /// <summary>False if the change could split or reframe a message on a connection that other tenants' requests use too.</summary>
    public bool IsSafe => Name.Length > 0 && Name.All(static c => char.IsAsciiLetterOrDigit(c) || "!#$%&'*+-.^_`|~".Contains(c))
        && !Framing.Contains(Name, StringComparer.OrdinalIgnoreCase) && Value?.Any(static c => c is (< ' ' and not '\t') or '\x7f') != true;

    public void Apply(IHeaderDictionary headers) => headers[Name] = Appends ? StringValues.Concat(headers[Name], Value) : new(Value);

    public void Apply(HttpRequestMessage request)
    {
        HttpHeaders? holder = request.Headers.NonValidated.Contains(Name) ? request.Headers
            : request.Content?.Headers.NonValidated.Contains(Name) == true ? request.Content.Headers : null;
        string? value = Appends && holder is not null ? $"{holder.NonValidated[Name]},{Value}" : Value;
        holder?.Remove(Name);
        if (value is not null && !request.Headers.TryAddWithoutValidation(Name, value))
        {
            // HttpClient keeps Content-Type and its like on the content, so a request without a body needs an empty one.
            (request.Content ??= new ByteArrayContent([])).Headers.TryAddWithoutValidation(Name, value);
        }
    }
}
