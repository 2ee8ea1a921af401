using System.Collections.Frozen;
using System.Net.Http.Headers;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Removes the headers that <c>Connection</c> names, as RFC 9110, section 7.6.1, requires of a proxy.</summary>
internal static class ConnectionHeader
{
    private const string Name = "Connection", KeepAlive = "keep-alive";
    private static readonly OptionsEncoding Options = new();

    // YARP needs these to route, frame and upgrade a message, and drops the hop-by-hop ones itself.
    private static readonly FrozenSet<string> Kept = FrozenSet.Create(StringComparer.OrdinalIgnoreCase,
        Name, KeepAlive, "Host", "Upgrade", "TE", "Content-Length", "Transfer-Encoding");

    /// <summary>Returns the encoding in which Kestrel reads a request's header: Latin-1, which keeps every byte.</summary>
    public static Encoding EncodingOf(string header) => header.Equals(Name, StringComparison.OrdinalIgnoreCase) ? Options : Encoding.Latin1;

    /// <summary>Cleans a request. Call this before the ingress adds headers, or a client could name those.</summary>
    public static void RemoveNamed(IHeaderDictionary request) => Remove(request.Connection.ToString(), request);

    public static void RemoveNamed(HttpResponseMessage response, IHeaderDictionary copy)
    {
        if (response.Headers.NonValidated.TryGetValues(Name, out HeaderStringValues options))
        {
            Remove(options.ToString(), copy);
        }
    }

    private static void Remove(string options, IHeaderDictionary headers)
    {
        if (options.Length == 0 || Kept.Contains(options))
        {
            return;
        }

        foreach (string name in options.Split(',', StringSplitOptions.TrimEntries).Where(static n => !Kept.Contains(n)))
        {
            headers.Remove(name);
        }
    }

    /// <summary>
    /// Keeps Kestrel from discarding the names: it replaces a list with exactly one of close, keep-alive and upgrade by that option.
    /// Keep-alive is HTTP/1.1's default and yields to close, so this decoder adds or drops it until a list has none or two of them.
    /// </summary>
    private sealed class OptionsEncoding : Encoding
    {
        public override int GetCharCount(byte[] bytes, int index, int count) => Decode(bytes, index, count).Length;

        public override int GetChars(byte[] bytes, int byteIndex, int byteCount, char[] chars, int charIndex)
        {
            string text = Decode(bytes, byteIndex, byteCount);
            text.CopyTo(chars.AsSpan(charIndex));
            return text.Length;
        }

        public override int GetMaxCharCount(int byteCount) => byteCount + 1 + KeepAlive.Length;

        public override int GetByteCount(char[] chars, int index, int count) => count;

        public override int GetBytes(char[] chars, int charIndex, int charCount, byte[] bytes, int byteIndex) =>
            Latin1.GetBytes(chars, charIndex, charCount, bytes, byteIndex);

        public override int GetMaxByteCount(int charCount) => charCount;

        private static string Decode(byte[] bytes, int index, int count)
        {
            string text = Latin1.GetString(bytes, index, count);
            if (!text.Contains(','))
            {
                return text;
            }

            List<string> options = [.. text.ToLowerInvariant().Split(',', StringSplitOptions.TrimEntries)];
            options.RemoveAll(static option => option == KeepAlive);
            if (options.Contains("close") || options.Contains("upgrade"))
            {
                options.Add(KeepAlive);
            }

            return string.Join(',', options);
        }
    }
}
