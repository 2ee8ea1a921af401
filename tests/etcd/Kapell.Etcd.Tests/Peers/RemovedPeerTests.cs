using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using Kapell.Etcd.Server;
using Kapell.Etcd.Server.Peers;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Etcd.Tests.Peers;

/// <summary>The test plays a learner that never gets the entry of its removal. A learner does not campaign, so it sends nothing.</summary>
public sealed class RemovedPeerTests : IDisposable
{
    private readonly string _clients = $"http://127.0.0.1:{Ports.Next()}", _peers = $"http://127.0.0.1:{Ports.Next()}";
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = Wait.Deadline };
    private readonly TestFolder _folder = new();

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_open_stream_of_a_removed_member_ends_and_its_next_one_is_refused()
    {
        string[] flags =
        [
            $"--data-dir={_folder.PathOf("data")}", $"--listen-client-urls={_clients}", $"--advertise-client-urls={_clients}",
            $"--listen-peer-urls={_peers}", $"--initial-advertise-peer-urls={_peers}", $"--initial-cluster=default={_peers}",
        ];
        using CancellationTokenSource stopping = new();
        TaskCompletionSource listening = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<int> member = EtcdCommand.RunAndSignalAsync(
            flags, TimeProvider.System, 1, NullLoggerFactory.Instance, TextWriter.Null, listening.SetResult, stopping.Token);
        try
        {
            Assert.Same(listening.Task, await Task.WhenAny(listening.Task, member).WaitAsync(Wait.Deadline));
            JsonNode added = await CallAsync("add", new JsonObject
            {
                ["peerURLs"] = new JsonArray($"http://127.0.0.1:{Ports.Next()}"),
                ["isLearner"] = true,
            });
            using HttpResponseMessage opened = await OpenStreamAsync(added);
            Assert.Equal(HttpStatusCode.SwitchingProtocols, opened.StatusCode);
            Task reading = opened.Content.CopyToAsync(Stream.Null);

            await CallAsync("remove", new JsonObject { ["ID"] = (string?)added["member"]!["ID"] });
            await Wait.UntilAsync(() => reading.IsCompleted);
            using HttpResponseMessage refused = await OpenStreamAsync(added);
            Assert.Equal(HttpStatusCode.Gone, refused.StatusCode);
        }
        finally
        {
            await stopping.CancelAsync();
            await member;
        }
    }

    private static string Hex(JsonNode? id) => ulong.Parse((string)id!, CultureInfo.InvariantCulture).ToString("x");

    private async Task<JsonNode> CallAsync(string verb, JsonObject request)
    {
        using StringContent body = new(request.ToJsonString());
        using HttpResponseMessage answer = await _http.PostAsync(new Uri($"{_clients}/v3/cluster/member/{verb}"), body);
        string text = await answer.Content.ReadAsStringAsync();
        Assert.True(answer.IsSuccessStatusCode, text);
        return JsonNode.Parse(text)!;
    }

    private async Task<HttpResponseMessage> OpenStreamAsync(JsonNode added)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, $"{_peers}{PeerProtocol.StreamPath}/Urgent");
        request.Headers.Add("Connection", "Upgrade");
        request.Headers.Add("Upgrade", PeerProtocol.UpgradeName);
        request.Headers.Add(PeerProtocol.ClusterHeader, Hex(added["header"]!["cluster_id"]));
        request.Headers.Add(PeerProtocol.ToHeader, Hex(added["header"]!["member_id"]));
        request.Headers.Add(PeerProtocol.FromHeader, Hex(added["member"]!["ID"]));
        return await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }
}
