using System.IO.Compression;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that watch lists, and no other watches, are gzipped for clients that accept it.</summary>
public sealed class WatchListCompressionTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private const string WatchList = "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";

    [Theory]
    [InlineData(WatchList, "gzip", true)]
    [InlineData(WatchList, "identity", false)]
    [InlineData("&allowWatchBookmarks=true", "gzip", false)]
    public async Task A_watch_list_is_compressed_and_has_all_events(string query, string encoding, bool isCompressed)
    {
        await using TestServer server = await TestServer.StartAsync();
        foreach (string name in (string[])["a", "b", "c"])
        {
            // Each object fills a flush, so the response has several gzip members.
            (await server.Post(Maps, $$$"""{"metadata":{"name":"{{{name}}}"},"data":{"k":"{{{new string('x', 70_000)}}}"}}""")).Is(201);
        }

        await server.Until(() => server.Get(Maps + "?resourceVersion=0"), static a => Task.FromResult(a.Json.Items("items").Count() == 3));
        Task<TestAnswer> watch = server.Get($"{Maps}?watch=1&resourceVersion=0&timeoutSeconds=1{query}", ("Accept-Encoding", encoding));
        await server.Until(() => server.Get("/livez"), _ => Task.FromResult(watch.IsCompleted));
        TestAnswer answer = (await watch).Is(200);
        Assert.Equal((isCompressed, isCompressed), (answer.Headers.ContentEncoding == "gzip", answer.Bytes.Length < 20_000));
        using MemoryStream body = new(answer.Bytes);
        using StreamReader text = new(isCompressed ? new GZipStream(body, CompressionMode.Decompress) : body);
        string[] lines = (await text.ReadToEndAsync(CancellationToken.None)).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(["ADDED", "ADDED", "ADDED", "BOOKMARK"], lines.Take(4).Select(static l => JsonNode.Parse(l)!.AsObject().Text("type")));
        if (isCompressed)
        {
            // The empty stored block of a sync flush, which Go's reader needs to deliver the last events.
            Assert.True(answer.Bytes.AsSpan(^20..).IndexOf((ReadOnlySpan<byte>)[0, 0, 0xFF, 0xFF]) >= 0);
        }
    }
}
