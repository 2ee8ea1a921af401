using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>
/// The hash of a pod template: 32-bit FNV-1a over its canonical JSON and the collision count, with the decimal digits mapped to an alphabet
/// without vowels. Upstream hashes a Go dump of the template, so its values differ, which is allowed.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/controller_utils.go ComputeHash, rand.SafeEncodeString</remarks>
internal static class TemplateHash
{
    private const string Alphabet = "bcdfghjklmnpqrstvwxz2456789";

    public static string Of(JsonNode? template, long? collisionCount)
    {
        uint hash = 2166136261;
        foreach (byte b in JsonBytes.Of(Documents.Canonical(template) ?? new JsonObject()))
        {
            hash = unchecked((hash ^ b) * 16777619);
        }

        if (collisionCount is { } count)
        {
            for (int i = 0; i < 8; i++)
            {
                hash = unchecked((hash ^ (byte)(count >> (8 * i))) * 16777619);
            }
        }

        return SafeEncode(hash.ToString(CultureInfo.InvariantCulture));
    }

    public static string SafeEncode(string text) => string.Create(text.Length, text, static (span, s) =>
    {
        for (int i = 0; i < span.Length; i++)
        {
            span[i] = Alphabet[s[i] % Alphabet.Length];
        }
    });
}
