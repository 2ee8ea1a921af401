using System.Buffers.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>Masks values that differ between runs. Equal UIDs get equal numbers, and a token is shown as its claims.</summary>
internal sealed partial class Masks
{
    private readonly Dictionary<string, int> _uids = new(StringComparer.Ordinal);

    public string Apply(string text)
    {
        text = Token().Replace(text, static m => "jwt" + Flow.Of(JsonNode.Parse(Base64Url.DecodeFromChars(m.Groups[1].Value))));
        text = Uid().Replace(text, m => "uid" + (_uids.TryGetValue(m.Value, out int known) ? known : _uids[m.Value] = _uids.Count + 1));
        text = Run().Replace(text, static m => $"({m.Length} {m.Value[0]})");
        text = Borrowed().Replace(text, "...");
        return Changing().Replace(text, "*");
    }

    [GeneratedRegex(@"eyJ[\w-]+\.(eyJ[\w-]+)\.[\w-]+")]
    private static partial Regex Token();

    [GeneratedRegex("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")]
    private static partial Regex Uid();

    [GeneratedRegex(@"(\w)\1{39,}")]
    private static partial Regex Run();

    /// <summary>Matches messages of .NET and the OS, and the long explanations of name formats, which <c>FieldTests</c> covers.</summary>
    [GeneratedRegex(@"(?<=: )([^:]*LineNumber: \d+ \| BytePositionInLine: \d+\.|The (input|response|remote) .*|"
        + @"Name or service not known|The operation was canceled\.|Invalid pattern '.*? at offset \d+\. [^.]*\.)|"
        + @"(?<=must consist of|must be an empty string or consist of).*?regex used for validation is '[^']*'\)")]
    private static partial Regex Borrowed();

    /// <summary>Matches revisions, ETags, continue tokens, key material, certificates and random names.</summary>
    [GeneratedRegex("""(?<=resourceVersion\\?"?[:=] ?\\?")\d+|(?<=(revision|version: \d+, current|Version in object meta): )\d+|"""
        + """(?<=in record \(|too old resource version: \d+ \()\d+|\b[0-9A-F]{128}\b|"""
        + """(?<=continue[:=] ?"?)[\w-]+|(?<=\b(kid|n|x|y): )"?[\w-]{43,}"?|LS0tLS1CRUdJTi[\w+/=]+|-----BEGIN[^"]*|"""
        + """(?<=(kube-api-access|drawn)-)\w{5}\b""")]
    private static partial Regex Changing();
}
