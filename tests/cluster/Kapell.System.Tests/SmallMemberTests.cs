using System.Text;
using System.Text.Json.Nodes;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Runs a store of three members, of which one is in a memory cgroup.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class SmallMemberTests : IDisposable
{
    private const int Large = 0, Small = 2, ValueBytes = 500_000;
    private const string AllInMemory = "--values-in-memory-bytes=-1";

    private readonly int _firstPort = Ports.Consecutive(6);
    private readonly TestFolder _folder = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Random _random = new(1);

    [Fact]
    public async Task A_member_refuses_growth_before_its_memory_is_full_and_restarts_and_catches_up_in_it()
    {
        using MemoryGroup group = new(256 << 20);
        await using TestProcess first = TestProcess.Start(Programs.Kapell, FlagsOf(0));
        await using TestProcess second = TestProcess.Start(Programs.Kapell, FlagsOf(1));
        int taken = 0;
        await using (TestProcess small = group.Start(Programs.Kapell, [.. FlagsOf(Small), AllInMemory]))
        {
            while (await CallAsync(small, Small, "kv/put", Put($"k{taken}", ValueBytes)) is not null)
            {
                Assert.True(++taken < 540, "the member has taken more than its memory");
            }

            TestContext.Current.TestOutputHelper?.WriteLine($"{taken} values were taken");
            Assert.True(taken > 100, $"the member refuses after only {taken} values");
            await small.UntilAsync(() => Task.FromResult(small.Output.Contains("memory of 256 MiB is full", StringComparison.Ordinal)));
            Assert.NotNull(await CallAsync(small, Small, "lease/grant", new() { ["TTL"] = 600 }));
        }

        // After its restart the leader holds at most 16 MiB of the log, so the small member needs a snapshot.
        for (int i = 0; i < 40; i++)
        {
            Assert.NotNull(await CallAsync(first, Large, "kv/deleterange", new() { ["key"] = Encode(new string('x', ValueBytes)) }));
        }

        await first.DisposeAsync();
        await second.DisposeAsync();
        await using TestProcess firstAgain = TestProcess.Start(Programs.Kapell, FlagsOf(0));
        await using TestProcess again = group.Start(Programs.Kapell, [.. FlagsOf(Small), AllInMemory]);
        JsonObject all = new() { ["key"] = Encode("k"), ["range_end"] = Encode("l"), ["count_only"] = true };
        JsonNode? counted = await CallAsync(again, Small, "kv/range", all);
        Assert.Contains((string?)counted!["count"], (string[])[$"{taken}", $"{taken + 1}"]); // a put may time out before it is refused
        await again.UntilAsync(() => Task.FromResult(again.Output.Contains("applied snapshot", StringComparison.Ordinal)));

        all.Remove("count_only");
        JsonNode? deleted = await CallAsync(again, Small, "kv/deleterange", all);
        await CallAsync(again, Small, "kv/compaction", new() { ["revision"] = (string?)deleted!["header"]!["revision"] });
        await again.UntilAsync(async () => await CallAsync(again, Small, "kv/put", Put("new", ValueBytes)) is not null);
    }

    [Fact]
    public async Task A_member_catches_up_with_more_data_than_its_memory_and_serves_it_after_a_kill()
    {
        const int Count = 560;
        using MemoryGroup group = new(256 << 20);
        string[] firstFlags = [.. FlagsOf(0), "--values-in-memory-bytes=1000000"];
        await using (TestProcess first = TestProcess.Start(Programs.Kapell, firstFlags))
        {
            await using TestProcess second = TestProcess.Start(Programs.Kapell, FlagsOf(1));
            for (int i = 0; i < Count; i++)
            {
                Assert.NotNull(await CallAsync(first, Large, "kv/put", Put($"k{i}", ValueBytes)));
            }
        }

        await using TestProcess leader = TestProcess.Start(Programs.Kapell, firstFlags);
        JsonObject one = new() { ["key"] = Encode("k300") };
        await using (TestProcess small = group.Start(Programs.Kapell, FlagsOf(Small)))
        {
            Assert.NotNull(await CallAsync(small, Small, "kv/put", Put("more", ValueBytes)));
            Assert.Contains("applied snapshot", small.Output, StringComparison.Ordinal);
        }

        await using TestProcess again = group.Start(Programs.Kapell, FlagsOf(Small));
        JsonNode expected = (await CallAsync(leader, Large, "kv/range", one))!;
        Assert.True(JsonNode.DeepEquals(expected["kvs"]![0], (await CallAsync(again, Small, "kv/range", one))!["kvs"]![0]));
        JsonObject at = new() { ["revision"] = (string?)expected["header"]!["revision"] };
        Assert.Equal((uint)(await CallAsync(leader, Large, "maintenance/hashkv", at))!["hash"]!,
            (uint)(await CallAsync(again, Small, "maintenance/hashkv", at))!["hash"]!);

        JsonObject all = new() { ["key"] = Encode("k"), ["range_end"] = Encode("l"), ["serializable"] = true };
        using StringContent body = new(all.ToJsonString());
        using HttpResponseMessage refusal = await _http.PostAsync($"{Url(Small)}/v3/kv/range", body);
        Assert.Contains("read the range in pages", await refusal.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    private static string Encode(string text) => Convert.ToBase64String(Encoding.UTF8.GetBytes(text));

    private string Url(int offset) => $"http://127.0.0.1:{_firstPort + offset}";

    private string[] FlagsOf(int member) =>
    [
        "etcd", $"--name=m{member}", $"--data-dir={_folder.PathOf($"m{member}")}", "--election-timeout=3000",
        $"--listen-client-urls={Url(member)}", $"--advertise-client-urls={Url(member)}", $"--listen-peer-urls={Url(3 + member)}",
        $"--initial-advertise-peer-urls={Url(3 + member)}", $"--initial-cluster=m0={Url(3)},m1={Url(4)},m2={Url(5)}",
    ];

    private JsonObject Put(string key, int bytes)
    {
        byte[] value = new byte[bytes];
        _random.NextBytes(value);
        return new() { ["key"] = Encode(key), ["value"] = Convert.ToBase64String(value).Replace('+', 'A') }; // escapes are slow
    }

    /// <summary>Repeats a call through starts and elections. Returns null if the member refuses it for lack of space.</summary>
    private async Task<JsonNode?> CallAsync(TestProcess process, int member, string path, JsonObject request)
    {
        JsonNode? answer = null;
        await process.UntilAsync(async () =>
        {
            try
            {
                using StringContent body = new(request.ToJsonString());
                using HttpResponseMessage response = await _http.PostAsync($"{Url(member)}/v3/{path}", body);
                string text = await response.Content.ReadAsStringAsync();
                bool isDone = response.IsSuccessStatusCode || text.Contains("has been compacted", StringComparison.Ordinal);
                answer = isDone ? JsonNode.Parse(text) : null;
                return isDone || text.Contains("database space exceeded", StringComparison.Ordinal);
            }
            catch (HttpRequestException)
            {
                return false;
            }
        }, what: path);
        return answer;
    }
}
