using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Story.Watching;

/// <summary>Keeps the passwords in an <c>env</c> out of the history, which would serve them for a week after their removal.</summary>
internal static partial class EnvPasswords
{
    private const string Mask = "(not-recorded)";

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
            string value = variable.Text("value");
            string masked = value.Length > 0 && SecretName().IsMatch(variable.Text("name")) ? Mask : InnerPassword().Replace(value, Mask);
            if (masked != value)
            {
                (variable["value"], isChanged) = (masked, true);
            }
        }

        return isChanged ? JsonBytes.Of(tree) : document;
    }

    private static IEnumerable<JsonObject> VariablesIn(JsonNode? node) => node switch
    {
        JsonObject fields => fields.SelectMany(static field =>
            field is { Key: "env", Value: JsonArray variables } ? variables.OfType<JsonObject>() : VariablesIn(field.Value)),
        JsonArray items => items.SelectMany(VariablesIn),
        _ => [],
    };

    [GeneratedRegex("(passw(or)?d|passphrase|(^|_)pass|_pwd?|secret|token|(_|api|access|secret|private)key|key_base)$",
        RegexOptions.IgnoreCase)]
    private static partial Regex SecretName();

    // The password in a URL, or in a connection string.
    [GeneratedRegex(@"(?<=://[^/:@\s]{0,100}:)[^@/\s]{1,300}(?=@)|(?<=\b(password|pwd)=)[^;&\s]+", RegexOptions.IgnoreCase)]
    private static partial Regex InnerPassword();
}
