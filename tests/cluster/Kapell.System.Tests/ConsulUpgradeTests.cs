using System.Net.Http.Json;
using System.Text.Json.Nodes;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class ConsulUpgradeTests : IDisposable
{
    private const string ManagementToken = "00000000-0000-0000-0000-00000000000a";
    private const string AppToken = "00000000-0000-0000-0000-00000000000b";

    private readonly TestFolder _folder = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false })
    {
        BaseAddress = new Uri($"http://127.0.0.1:{Ports.Next()}/v1/"),
        DefaultRequestHeaders = { { "X-Consul-Token", ManagementToken } },
    };

    [Fact]
    public async Task A_data_folder_of_the_former_release_opens_whole()
    {
        await FormerRelease.UnpackAsync("consul", _folder, WriteAsync);
        await using TestProcess agent = Start(Programs.Kapell, "data");
        await agent.UntilAsync(ServesAsync);
        Assert.Equal(80, (int)(await GetAsync("agent/service/local"))["Port"]!);
        await HasReplicatedStateAsync();
    }

    [Fact]
    public async Task A_snapshot_of_the_former_release_is_restored_whole()
    {
        await FormerRelease.UnpackAsync("consul", _folder, WriteAsync);
        await using TestProcess agent = Start(Programs.Kapell, "empty");
        await agent.UntilAsync(ServesAsync);
        await PutAsync("snapshot", new ByteArrayContent(File.ReadAllBytes(_folder.PathOf("saved.snap"))));
        await HasReplicatedStateAsync();
    }

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    private async Task WriteAsync(string former)
    {
        await using TestProcess agent = Start(former, "data");
        await agent.UntilAsync(ServesAsync);
        await PutAsync("agent/service/register", Json(new { Name = "local", Port = 80 }));
        await PutAsync("catalog/register", Json(new { Node = "far", Address = "192.0.2.9", Service = new { Service = "db", Port = 54 } }));
        JsonNode session = JsonNode.Parse(await PutAsync("session/create", Json(new { Node = "far", Checks = Array.Empty<string>() })))!;
        await PutAsync($"kv/app/lock?flags=7&acquire={session["ID"]}", new StringContent("held"));
        await PutAsync("acl/policy", Json(new { Name = "app", Rules = """key_prefix "app/" { policy = "write" }""" }));
        await PutAsync("acl/token", Json(new { SecretID = AppToken, Policies = new[] { new { Name = "app" } } }));
        File.WriteAllBytes(_folder.PathOf("saved.snap"), await _http.GetByteArrayAsync("snapshot"));
        await agent.StopAsync();
    }

    private async Task HasReplicatedStateAsync()
    {
        JsonNode key = (await GetAsync("kv/app/lock"))[0]!;
        Assert.Equal((Convert.ToBase64String("held"u8), 7), ((string)key["Value"]!, (int)key["Flags"]!));
        Assert.Equal("far", (string?)(await GetAsync($"session/info/{key["Session"]}"))[0]!["Node"]);
        Assert.Equal(54, (int)(await GetAsync("catalog/service/db"))[0]!["ServicePort"]!);

        _http.DefaultRequestHeaders.Clear();
        _http.DefaultRequestHeaders.Add("X-Consul-Token", AppToken);
        await PutAsync("kv/app/new", new StringContent("allowed"));
        using HttpResponseMessage refused = await _http.PutAsync("kv/other", null);
        Assert.Equal(403, (int)refused.StatusCode);
    }

    private static JsonContent Json<T>(T value) => JsonContent.Create(value, options: System.Text.Json.JsonSerializerOptions.Default);

    private TestProcess Start(string program, string dataFolder)
    {
        string settings = $$"""
            ports { http = {{_http.BaseAddress!.Port}}, dns = -1, server = {{Ports.Next()}}, serf_lan = {{Ports.Next()}}, serf_wan = -1 }
            acl { enabled = true, default_policy = "deny", tokens { master = "{{ManagementToken}}", agent = "{{ManagementToken}}" } }
            """;
        string[] flags = ["-server", "-bootstrap", "-node=one", "-bind=127.0.0.1", "-data-dir", _folder.PathOf(dataFolder)];
        return TestProcess.Start(program, ["consul", "agent", .. flags, "-hcl", settings]);
    }

    private async Task<bool> ServesAsync()
    {
        try
        {
            using HttpResponseMessage response = await _http.PutAsync("kv/probe", null);
            return response.IsSuccessStatusCode;
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ConnectionError)
        {
            return false;
        }
    }

    private async Task<JsonNode> GetAsync(string path) => JsonNode.Parse(await _http.GetStringAsync(path))!;

    private async Task<string> PutAsync(string path, HttpContent content)
    {
        using HttpResponseMessage response = await _http.PutAsync(path, content);
        string text = await response.Content.ReadAsStringAsync();
        Assert.True(response.IsSuccessStatusCode, $"PUT {path}: {response.StatusCode} {text}");
        return text;
    }
}
