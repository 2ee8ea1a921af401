using System.IO.Compression;
using System.Text;

namespace Kapell.TestKit;

/// <summary>Generates what a <see cref="ScriptedServer"/> answers: redirects, odd and broken responses, stalls and early ends.</summary>
public static class HttpScript
{
    /// <summary>Ends a response after which the connection stays open and silent.</summary>
    public const string Stall = "<stall>";

    public static string[] Paths { get; } =
    [
        "", "/", "/health", "/a/b/", "//x", "/a/../b/./c", "/%2F%41%7e", "/a b", "/ä", "/x?", "?a=b", "/x?a=%zz&b=|{}", "/x#part",
        "/a|b\\c", "/100%", "/a;b=c,d:@", "/[x]",
    ];

    /// <summary>Returns the responses in the order of the redirects. PORT stands for the server's port.</summary>
    public static string[] Draw(Random random)
    {
        List<string> responses = [];
        while (responses.Count < 3 && random.Next(3) == 0)
        {
            string location = Any(random, "/HOP", "HOP", "../a/./HOP", "?HOP", "/a b/HOP?q=1", "//127.0.0.1:PORT/HOP", "/%zz/HOP", "", "/",
                "http://127.0.0.1:PORT/HOP", "https://localhost:PORT/HOP", "http://u:p@127.0.0.1:PORT/HOP", "ftp://127.0.0.1:PORT/HOP");
            responses.Add($"HTTP/1.1 {Any(random, "301", "302", "303", "307", "308")} Moved\r\nSet-Cookie: new=1\r\nContent-Length: 0\r\n"
                + $"location: {location.Replace("HOP", $"hop{responses.Count + 1}", StringComparison.Ordinal)}\r\n\r\n");
        }

        return [.. responses, Last(random)];
    }

    private static string Any(Random random, params string[] choices) => choices[random.Next(choices.Length)];

    private static string Last(Random random)
    {
        string Rarely(string usual, params string[] others) => random.Next(4) == 0 ? Any(random, others) : usual;
        string status = Rarely("200 OK", "200", "204 None", "299 Odd", "300 Many", "304 Same", "404 No", "429 Slow", "503 Down", "20 OK");
        string version = Rarely("HTTP/1.1", "HTTP/1.0", "HTTP/2.0", "HTTP/1.1 ", "http/1.1", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1");
        string header = Rarely("Server: s", "A: b\r\n c", "A b: c", "A: \u00e4", "no colon", "A:", "A: " + new string('a', 70_000),
            "Location: /elsewhere", "Content-Type: ;;");
        string rest = random.Next(2) == 0 ? "Content-Length: 2\r\n\r\nok" : Any(random,
            "\r\nuntil the end", "Content-Length: 2\n\nok", "Content-Length: 9\r\n\r\nearly", "Content-Length: 1\r\n\r\nlong",
            "Content-Length: x\r\n\r\n", "Content-Length: 2\r\nContent-Length: 2\r\n\r\nok",
            "Content-Length: 1\r\nContent-Length: 2\r\n\r\nok", $"\r\nfirst{new string('.', 20_000)}last",
            "Transfer-Encoding: chunked\r\n\r\n1;x\r\no\r\n1\r\nk\r\n0\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n5\r\nok",
            "Transfer-Encoding: chunked\r\n\r\nzz\r\n", "Transfer-Encoding: odd\r\n\r\n", "Content-Encoding: gzip\r\n\r\n" + Gzip("packed"),
            "Content-Encoding: gzip\r\n\r\nplain", "Content-Length: 9\r\n\r\nslow" + Stall, "");
        return random.Next(20) == 0 ? Any(random, "", Stall, "SSH-2.0-x\r\n") : $"{version} {status}\r\n{header}\r\n{rest}";
    }

    private static string Gzip(string text)
    {
        using MemoryStream bytes = new();
        using (GZipStream gzip = new(bytes, CompressionLevel.Fastest))
        {
            gzip.Write(Encoding.UTF8.GetBytes(text));
        }

        return Encoding.Latin1.GetString(bytes.ToArray());
    }
}
