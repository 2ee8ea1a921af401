using System.Globalization;
using System.Net.Sockets;
using System.Text;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;
using Microsoft.AspNetCore.Builder;
using static Kapell.SystemTests.Sites.Application;

namespace Kapell.SystemTests.Sites;

/// <summary>Whatever nginx serves whole in the ingress's memory of a 1 GB machine, the ingress serves whole too.</summary>
/// <remarks><c>KAPELL_SEED</c> chooses the visitors.</remarks>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
[Collection(Lanes.Alone)]
public sealed class HonestTrafficTests
{
    private const int MemoryMebibytes = 256, NginxPort = 8443;
    private const string Process = "pgrep -u 65521 -r R,S,D";
    private const string Ready = "curl -skfm 60 --noproxy '*' -H 'Host: site.test' https://127.0.0.1";

    private static readonly string NginxSettings = $$"""
        master_process off; pid /tmp/nginx.pid; events { worker_connections 16384; }
        http {
          access_log off; client_max_body_size 0; proxy_request_buffering off; proxy_max_temp_file_size 0; proxy_http_version 1.1;
          client_body_temp_path /tmp/n1; proxy_temp_path /tmp/n2; fastcgi_temp_path /tmp/n3;
          uwsgi_temp_path /tmp/n4; scgi_temp_path /tmp/n5;
          ssl_certificate /tmp/site.crt; ssl_certificate_key /tmp/site.key; send_timeout 5m; proxy_read_timeout 5m; client_body_timeout 5m;
          map $http_upgrade $wish { default upgrade; '' ''; }
          upstream site { server {{First}}:{{Port}}; server {{Second}}:{{Port}}; server {{Dead}}:{{Port}}; keepalive 64; }
          server {
            listen {{NginxPort}} ssl http2 backlog=4096; server_name site.test;
            location / { proxy_pass http://site; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $wish; }
          }
          server { listen {{NginxPort}} ssl http2; server_name grpc.test; location / { grpc_pass {{First}}:{{GrpcPort}}; } }
        }
        """;

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    [Fact(Explicit = true)]
    public async Task The_ingress_serves_what_nginx_serves_also_during_rollouts_and_a_flood()
    {
        string nginx = Checkout.PathOf("artifacts/nginx/usr/sbin/nginx");
        Assert.SkipUnless(File.Exists(nginx), "needs nginx, which ./test slow unpacks");
        Programs.Require("chromium");
        int seed = int.Parse(Environment.GetEnvironmentVariable("KAPELL_SEED") ?? "1", CultureInfo.InvariantCulture);
        bool hasOneAddress = seed % 2 == 1;
        await using MachineLab lab = new();
        await lab.StartAsync(Programs.ImagesFolder, $"--ingress-memory {MemoryMebibytes}Mi");
        Shell server = lab.On("server");
        await lab.InstallAsync(nginx, "server", "/tmp/nginx");
        await PublishAsync(server);
        using MachineNetwork network = await MachineNetwork.EnterAsync(server);
        await using WebApplication application = await StartAsync(network, Cancel);
        await server.UntilAsync($"{Ready}/ && {Ready}:{NginxPort}/");
        string process = await server.RunAsync(Process);

        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(Cancel);
        late.CancelAfter(RunLimit.Shorten(6 * Wait.Deadline));
        Assert.Empty(await new Crowd(seed, new Lines(network, NginxPort, hasOneAddress), server, late.Token).VisitAsync());
        string peak = await server.RunAsync("awk '/VmHWM/ { print $2 }' /proc/$(cat /tmp/nginx.pid)/status");
        Assert.InRange(int.Parse(peak, CultureInfo.InvariantCulture) >> 10, 1, MemoryMebibytes);

        Task<string[]> visits = new Crowd(seed, new Lines(network, 443, hasOneAddress), server, late.Token).VisitAsync();
        await Task.WhenAll(RollOutAsync(server, visits), FloodAsync(network, visits));
        string budget = await server.RunAsync("curl -sm 60 --noproxy '*' http://127.0.0.1:10266/metrics | grep ^kapell_ingress_bu; true");
        Assert.True(await visits is [], $"{string.Join('\n', await visits)}\n{budget}");
        Assert.Equal(process, await server.RunAsync(Process));
    }

    private static async Task PublishAsync(Shell server)
    {
        await server.RunAsync($"""
            set -e
            for address in {First} {Second} {Dead}; do ip address add $address/32 dev lo; done
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout /tmp/site.key -out /tmp/site.crt
            kubectl create secret tls site --cert /tmp/site.crt --key /tmp/site.key
            kubectl create ingress site --rule 'site.test/*=site:80,tls=site' --rule 'grpc.test/*=grpc:80,tls=site'
            printf %s "$1" >/tmp/nginx.conf
            ulimit -n 16384; /tmp/nginx -e /tmp/nginx.log -c /tmp/nginx.conf </dev/null >/dev/null 2>&1
            """, NginxSettings);
        await server.ApplyAsync($$"""
            {apiVersion: v1, kind: Service, metadata: {name: site}, spec: {ports: [{port: 80}]} }
            ---
            {apiVersion: v1, kind: Service, metadata: {name: grpc}, spec: {ports: [{port: 80, appProtocol: grpc}]} }
            ---
            {{Slice("grpc", GrpcPort, First)}}
            ---
            {{Slice("site", Port, First, Second, Dead)}}
            """);
    }

    private static string Slice(string service, int port, params string[] addresses) => $$"""
        apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: {{service}}, labels: {kubernetes.io/service-name: {{service}} } }
        addressType: IPv4
        ports: [{name: '', port: {{port}} }]
        endpoints: [{{string.Join(", ", addresses.Select(static address => $"{{addresses: [{address}]}}"))}}]
        """;

    /// <summary>Replaces one replica by the other, again and again. A dead one stays listed, as after the crash of a node.</summary>
    private static async Task RollOutAsync(Shell server, Task until)
    {
        for (int step = 0; !until.IsCompleted; step++)
        {
            await server.ApplyAsync(Slice("site", Port, step % 2 == 0 ? First : Second, Dead));
            await Task.Delay(1000, Cancel);
        }
    }

    /// <summary>Keeps twice the process's memory of unfinished heads coming, from one address.</summary>
    private static async Task FloodAsync(MachineNetwork network, Task until)
    {
        byte[] head = Encoding.ASCII.GetBytes("GET / HTTP/1.1\r\nHost: none\r\nX: " + new string('a', 120_000));
        List<NetworkStream> flood = [];
        while (flood.Count < 1500 && !until.IsCompleted)
        {
            // The ingress may reset any of these connections.
            await Record.ExceptionAsync(async () =>
            {
                flood.Add(await network.ConnectAsync(80, client: 2, Cancel));
                await flood[^1].WriteAsync(head, Cancel);
            });
        }

        await until;
        flood.ForEach(static connection => connection.Dispose());
    }
}
