using Kapell.Etcd.Client;
using Kapell.Lab.Keeper;
using Kapell.Lab.Members;

namespace Kapell.Tour;

/// <summary>
/// The chapter that sets Consul beside etcd. Its agent lives in the folder of the store's lab, and ends with the chapter.
/// </summary>
internal static class ConsulRun
{
    private const string Curl = "curl -sf --noproxy '*'";

    public static async Task RunAsync(Stage stage)
    {
        int port = MemberPorts.FindRange(4);
        string folder = Path.Combine(LabFolders.Of((await stage.FactsAsync()).Name), $"consul-{stage.Time.GetTimestamp()}");
        string api = $"127.0.0.1:{port}/v1", dig = $"dig @127.0.0.1 -p {port + 1} +short web.service.consul";
        using SecondTerminal agent = await stage.BeginAsync($"kapell consul agent -dev -data-dir '{folder}' -http-port {port} "
            + $"-dns-port {port + 1} -server-port {port + 2} -serf-lan-port {port + 3} -serf-wan-port -1");
        await stage.InsistAsync($"{Curl} -X PUT -d Antwerp {api}/kv/town");
        string index = (await stage.InsistAsync($"{Curl} -i {api}/kv/town?raw")).Output.Split("X-Consul-Index: ")[1].Split('\n')[0].Trim();
        await using EtcdClient client = await stage.ClientAsync();
        long from = (await stage.InsistAsync(() => client.RangeAsync(new EtcdRange("town"u8.ToArray()), stage.Stopping))).Revision + 1;
        using SecondTerminal watching = await stage.BeginAsync($"kapell lab exec d etcdctl watch town --rev={from}");
        using SecondTerminal blocking = await stage.BeginAsync($"{Curl} '{api}/kv/town?raw&index={index}'");
        await stage.InsistAsync("kapell lab exec a etcdctl put town Bruges");
        await stage.InsistAsync($"{Curl} -X PUT -d Bruges {api}/kv/town");
        await stage.ShowAsync(watching, "Bruges");
        stage.Check(!(await stage.ShowAsync(blocking, "Bruges")).Contains("Antwerp", StringComparison.Ordinal),
            "the watch got an event and stays open; the blocking query waited, got the new value, and has ended",
            "Watch는 이벤트를 받고 계속 열려 있고, 블로킹 쿼리는 기다렸다가 새 값을 받고 끝났다");

        await stage.InsistAsync(
            $$$"""{{{Curl}}} -X PUT -d '{"Name":"web","Address":"192.0.2.7","Check":{"TTL":"1h"}}' {{{api}}}/agent/service/register""");
        await stage.InsistAsync($"{Curl} -X PUT {api}/agent/check/pass/service:web");
        await stage.UntilAsync(dig, async () => (await stage.RunQuietlyAsync(dig)).Says("192.0.2.7"));
        await stage.RunAsync(dig);
        await stage.InsistAsync($"{Curl} -X PUT {api}/agent/check/fail/service:web");
        await stage.UntilAsync(dig, async () => await stage.RunQuietlyAsync(dig) is { IsGood: true, Output: "" });
        stage.Check(!(await stage.RunAsync(dig)).Says("192.0.2.7"), "the instance whose check fails has left DNS",
            "헬스 체크에 실패한 인스턴스가 DNS에서 빠졌다");
    }
}
