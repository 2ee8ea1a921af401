using System.IO.Pipelines;
using System.Text;
using Kapell.WebConsole.Http;
using Kapell.WebConsole.Live;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class PageTests
{
    [Fact]
    public void The_embedded_page_has_at_most_100_KB()
    {
        using Stream archive = typeof(PageFiles).Assembly.GetManifestResourceStream("page.zip")!;
        Assert.InRange(archive.Length, 1, 100_000);
    }

    [Theory]
    [InlineData("""["a","b","c"]""", """["x","a","b","c"]""", """["x",[0,3]]""")]
    [InlineData("""["a","b","c"]""", """["c","a","x","b"]""", """[[2,1],[0,1],"x",[1,1]]""")]
    [InlineData("""{"n":1,"l":[{"a":1}],"m":[]}""", """{"n":2,"l":[{"a":1}],"m":[{"a":1}]}""", """{"n":2,"l":[[0,1]],"m":[{"a":1}]}""")]
    [InlineData("\"001\"", "\"00x\"", "\"00x\"")]
    public void Rows_that_the_page_already_has_are_not_sent_again(string first, string second, string sent)
    {
        RowDelta delta = new();
        Assert.Equal(first, Encoding.UTF8.GetString(delta.Next(Encoding.UTF8.GetBytes(first))));
        Assert.Equal(sent, Encoding.UTF8.GetString(delta.Next(Encoding.UTF8.GetBytes(second))));
    }

    [Fact(Timeout = 60_000)]
    public async Task A_hanging_view_blocks_no_other_and_a_superseded_query_is_dropped()
    {
        FakeTimeProvider time = new();
        LiveAnswer View(string name) => new(name, TimeSpan.Zero, time, _ => ValueTask.FromResult("1"u8.ToArray()));
        LiveAnswer hanging = new("leaders", TimeSpan.Zero, time, async c => await new TaskCompletionSource<byte[]>().Task.WaitAsync(c));
        Pipe pipe = new();
        using EventStream stream = new(pipe.Writer.AsStream(), time);
        using StreamReader page = new(pipe.Reader.AsStream());
        using CancellationTokenSource gone = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        async Task<string> NextAsync()
        {
            List<string> lines = [];
            while (await page.ReadLineAsync(gone.Token) is { Length: > 0 } line)
            {
                lines.Add(line);
            }

            return string.Join('|', lines);
        }

        Task running = stream.RunAsync([hanging, View("quorum")], gone.Token);
        Assert.Equal("event: quorum|data: 1", await NextAsync());
        stream.Follow(2, [View("why")]);
        Assert.Equal("id: 2|event: why|data: 1", await NextAsync());
        stream.Follow(1, [View("changes")]);
        stream.Follow(3, [View("path")]);
        Assert.Equal("id: 3|event: path|data: 1", await NextAsync());
        await gone.CancelAsync();
        await running;
    }
}
