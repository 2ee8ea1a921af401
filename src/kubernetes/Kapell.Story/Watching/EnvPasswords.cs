using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Story.Watching;

/// <summary>Keeps the passwords in an <c>env</c> out of the history, which would serve them for a week after their removal.</summary>
internal static partial class EnvPasswords
{
    // The key of the marks by which a change shows. It is never stored, so no password can be guessed from a mark.
    private static readonly byte[] Key = RandomNumberGenerator.GetBytes(32);

    public static ReadOnlyMemory<byte> Remove(ReadOnlyMemory<byte> document)
    {
        if (document.Span.IndexOf("\"env\":"u8) < 0)
        {
            return document;
        }

        JsonObject tree = JsonBytes.ParseObject(document.Span);
        bool isChanged = false;
        foreach (JsonObject variable in VariablesIn(tree).ToArray())
        {
            (string name, string value) = (variable.Text("name"), variable.Text("value"));
            string Mask(string secret) => Harmless().IsMatch(secret) ? secret : MarkOf($"{tree["metadata"].Text("uid")} {name} {secret}");
            string masked = SecretName().IsMatch(name) ? Mask(value) : InnerPassword().Replace(value, found => Mask(found.Value));
            if (masked != value)
            {
                // The empty source makes the API server refuse a past object, in which the mark would become the password.
                (variable["value"], variable["valueFrom"], isChanged) = (masked, new JsonObject(), true);
            }
        }

        return isChanged ? JsonBytes.Of(tree) : document;
    }

    private static string MarkOf(string text) =>
        $"(not-recorded-{Convert.ToHexStringLower(HMACSHA256.HashData(Key, Encoding.UTF8.GetBytes(text)), 0, 3)})";

    private static IEnumerable<JsonObject> VariablesIn(JsonNode? node) => node switch
    {
        JsonObject fields => fields.SelectMany(static field =>
            field is { Key: "env", Value: JsonArray variables } ? variables.OfType<JsonObject>() : VariablesIn(field.Value)),
        JsonArray items => items.SelectMany(VariablesIn),
        _ => [],
    };

    [GeneratedRegex("(passw(or)?d|passphrase|(?<!by)pass|_auth|_pwd?|secret|token|(_|api|access|secret|private)key|key_base)$",
        RegexOptions.IgnoreCase)]
    private static partial Regex SecretName();

    [GeneratedRegex(@"^(|true|false|yes|no|0|1|\$\(\w+\))$", RegexOptions.IgnoreCase)]
    private static partial Regex Harmless();

    // The password in a URL, or in a connection string.
    [GeneratedRegex("""
        (?<=://[^/:@\s]{0,100}:) (?!\d+/) \S{1,300} (?=@)
        | (?<=^[^/:@\s]{1,100}:) .{1,300} (?=@(tcp|unix)\()
        | (?<=(password|pwd|accountkey)\ ?=\ ?) ('[^']*' | "[^"]*" | [^;\s][^;]{0,300}(?=;) | [^;&\s]+)
        """, RegexOptions.IgnoreCase | RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex InnerPassword();
}
