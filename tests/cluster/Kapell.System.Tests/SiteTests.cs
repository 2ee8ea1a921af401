using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>A site on a real pod stays up, whatever happens to the server, and whatever other visitors do.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class SiteTests
{
    private const string Processes = "pgrep -u 65521 -r R,S,D";
    private const string Page = "curl -sfm 60 --noproxy '*' --cacert /tmp/site.crt --resolve site.test:443:127.0.0.1 https://site.test/";
    private const string VirtualIp = "10.9.0.200";
    private const string Up = $"kapell up {MachineLab.StartFlags}";

    private static readonly string LargeHeaders =
        string.Concat(Enumerable.Range(0, 15).Select(static i => $"X-{i}: {new string('a', 8000)}\r\n"));

    [Fact(Explicit = true)]
    public async Task A_site_outlives_the_server_an_upgrade_floods_and_its_own_process()
    {
        await using MachineLab lab = new();
        await lab.StartAsync(Programs.ImagesFolder, $"--ingress-memory 128Mi --virtual-ip {VirtualIp}");
        Shell server = lab.On("server");
        await server.RefusesAsync("^$", Processes);
        await PublishAsync(server);
        await RunsWithoutRightsAsync(server);
        await using (Visitors visitors = await Visitors.StartAsync(server, new Uri("http://site.test/"), perSecond: 100))
        {
            await OutlivesTheServerAsync(lab, visitors);
            await OutlivesALateShimAsync(server, visitors);
            await OutlivesFloodsAsync(server, visitors);
            await IsReplacedAsync(server, visitors);
        }

        await IsObservedAndBalancedAsync(server);
        await StatusShowsRefusalsAndAFrozenProcessAsync(lab);
        await StartsAgainWithoutAServerAsync(lab);
        await KeepsAnAllowListThatCannotBeSavedAsync(lab);
        await server.RunAsync("kapell down --now");
        Assert.DoesNotContain(VirtualIp, await server.RunAsync("ip address"), StringComparison.Ordinal);
        await server.RefusesAsync("^$", "pgrep -f 'traffi[c] ingress'");
    }

    private static async Task PublishAsync(Shell server)
    {
        await server.UntilAsync("kubectl get serviceaccount default");
        await server.ApplyAsync($$"""
            apiVersion: v1
            kind: Pod
            metadata: {name: site, labels: {app: site} }
            spec:
              containers:
              - name: web
                image: nginx
                imagePullPolicy: IfNotPresent
                readinessProbe: {httpGet: {port: 80}, periodSeconds: 3, timeoutSeconds: 60}
              - name: echo
                image: busybox
                imagePullPolicy: IfNotPresent
                command: [sh, -c, {{JsonSerializer.Serialize(Visitors.EchoServer)}}]
            """);
        await server.RunAsync($"""
            set -e
            kubectl expose pod site --port 80,{Visitors.EchoPort}
            openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=a -addext subjectAltName=DNS:site.test -keyout /tmp/site.key -out /tmp/site.crt
            kubectl create secret tls site --cert /tmp/site.crt --key /tmp/site.key
            kubectl create secret generic unrelated
            kubectl create ingress site --rule 'site.test/*=site:80,tls=site' --rule 'site.test/echo=site:{Visitors.EchoPort}'
            """);
        await server.UntilAsync(Page);
    }

    private static async Task RunsWithoutRightsAsync(Shell server)
    {
        string threads = await server.RunAsync($"cat /proc/$({Processes})/task/*/status | grep -E '^(Uid|CapPrm|NoNewPrivs)' | sort -u");
        Assert.Equal("CapPrm:\t0000000000000000\nCapPrm:\t0000000000000400\nNoNewPrivs:\t1\nUid:\t65521\t65521\t65521\t65521\n", threads);
        await server.RefusesAsync("Permission denied", "setpriv --reuid 65521 --regid 65521 --clear-groups ls /var/lib/kapell");
        string table = await server.RunAsync("cat /run/kapell/*/ingress/table");
        Assert.Contains("tls.key", table, StringComparison.Ordinal);
        Assert.DoesNotContain("unrelated", table, StringComparison.Ordinal);
    }

    private static async Task OutlivesTheServerAsync(MachineLab lab, Visitors visitors)
    {
        string process = await lab.RunAsync(Processes);
        await lab.SignalAsync("server", "KILL");
        await lab.RunAsync("sleep 60"); // longer than the node's lease
        await lab.RunAsync($"curl -sfm 60 --noproxy '*' -H 'Host: site.test' http://{VirtualIp}/");
        await lab.RunAsync(Up);
        await lab.RunAsync("kubectl create ingress later --rule 'later.test/*=site:80'");
        await lab.On("server").UntilAsync("curl -sfm 60 --noproxy '*' -H 'Host: later.test' http://127.0.0.1/");
        await visitors.AssertServedAsync(500);
        Assert.Equal(process, await lab.RunAsync(Processes));
    }

    /// <summary>Each upgrade restarts containerd. On a busy or swapping machine, the pods' shims answer it late.</summary>
    private static async Task OutlivesALateShimAsync(Shell server, Visitors visitors)
    {
        string pod = await server.RunAsync("pgrep -x 'pause|nginx'");
        await server.RunAsync($"""
            set -e
            shim=$(pgrep containerd-shim)
            kapell down --keep-containers
            (
              until pgrep -x containerd; do sleep 0.01; done
              kill -STOP $shim; sleep 7; kill -CONT $shim
            ) &
            {Up}
            wait $!
            """);
        await visitors.AssertServedAsync(100);
        Assert.Equal(pod, await server.RunAsync("pgrep -x 'pause|nginx'"));
    }

    /// <summary>Sends the same bytes over many connections of one client, and leaves them open.</summary>
    private static async Task<List<NetworkStream>> SendAsync(MachineNetwork network, int count, string head)
    {
        byte[] bytes = Encoding.ASCII.GetBytes(head);
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        List<NetworkStream> connections = [];
        for (int i = 0; i < count; i++)
        {
            // The ingress may reset any of these connections.
            await Record.ExceptionAsync(async () =>
            {
                connections.Add(await network.ConnectAsync(80, client: 2, cancellation));
                await connections[^1].WriteAsync(bytes, cancellation);
            });
        }

        return connections;
    }

    /// <summary>Sends three times the process's memory in unfinished heads.</summary>
    private static async Task OutlivesFloodsAsync(Shell server, Visitors visitors)
    {
        List<NetworkStream> flood = await SendAsync(visitors.Network, 1500, "GET / HTTP/1.1\r\nHost: none\r\n" + LargeHeaders);
        await server.RunAsync("kubectl create configmap written");
        await visitors.AssertServedAsync(100);
        await server.UntilAsync(@"^kapell_ingress_budget_refusals_total [1-9]\d\d",
            "curl -sf --noproxy '*' http://127.0.0.1:10266/metrics");
        flood.ForEach(static connection => connection.Dispose());
    }

    /// <summary>An upgrade, then a setting, needs a new process. The first one ends with its last stream.</summary>
    private static async Task IsReplacedAsync(Shell server, Visitors visitors)
    {
        string first = (await server.RunAsync(Processes)).Trim();
        bool isNative = !File.Exists(Programs.Kapell + ".dll");
        if (isNative)
        {
            await server.RunAsync(
                "cp /proc/$(head -1 /var/lib/kapell/kapell.pid)/exe /tmp/next && echo >>/tmp/next && kapell upgrade /tmp/next");
            await server.UntilAsync("grep 'the open ones 300 s' /var/lib/kapell/log/ingress-traffic.log");
            await visitors.AssertServedAsync(100);
            visitors.CloseStreams();
        }

        await server.RunAsync($"kapell down --keep-containers && {Up} --ingress-access-log");
        await server.UntilAsync("test -s /var/lib/kapell/log/access.log");
        await visitors.AssertServedAsync(100);
        visitors.CloseStreams();
        await server.UntilAsync($"test $({Processes} | wc -l) = 1");
        await visitors.AssertServedAsync(100);
        Assert.NotEqual(first, (await server.RunAsync(Processes)).Trim());
    }

    private static async Task IsObservedAndBalancedAsync(Shell server)
    {
        JsonElement entry = JsonElement.Parse(await server.RunAsync("head -1 /var/lib/kapell/log/access.log"));
        Assert.Equal(["127.0.0.1", "200", "Ingress/default/site"],
            ((string[])["client", "status", "route"]).Select(f => $"{entry.GetProperty(f)}"));
        Assert.Matches("""kapell_ingress_requests_total{kind="Ingress",namespace="default",name="site",code="200"} \d{3}""",
            await server.RunAsync("curl -sf --noproxy '*' http://127.0.0.1:10266/metrics"));

        await server.RunAsync("kubectl -n kube-system create service clusterip kapell-ingress --tcp=8000:80");
        await server.UntilAsync(
            "kubectl exec site -c echo -- wget -qO- --header 'Host: site.test' http://kapell-ingress.kube-system:8000/");
    }

    private static async Task StatusShowsRefusalsAndAFrozenProcessAsync(MachineLab lab)
    {
        Shell server = lab.On("server");
        Assert.DoesNotContain("has refused", await server.RunAsync("kapell status; true"), StringComparison.Ordinal);

        await server.RunAsync("pkill -STOP -x nginx"); // so that the requests stay in progress
        using MachineNetwork network = await MachineNetwork.EnterAsync(server);
        List<NetworkStream> waiting = await SendAsync(network, 200, $"GET / HTTP/1.1\r\nHost: site.test\r\n{LargeHeaders}\r\n");
        await server.UntilAsync(@"has refused \d+ .*\n.*--ingress-memory 256Mi", "kapell status; true");
        waiting.ForEach(static connection => connection.Dispose());
        await server.RunAsync("pkill -CONT -x nginx");

        await lab.SignalAsync("server", "KILL"); // It would replace the process.
        string frozen = (await server.RunAsync(Processes)).Trim();
        await server.RunAsync($"kill -STOP {frozen}");
        await server.RefusesAsync("the ingress's process is frozen", "kapell status");
        await server.RunAsync($"kill -CONT {frozen}; {Up}");
    }

    private static async Task StartsAgainWithoutAServerAsync(MachineLab lab)
    {
        await lab.SignalAsync("server", "KILL");
        string killed = await lab.RunAsync(Processes);
        await lab.RunAsync($"kill -9 {killed}");
        await lab.On("server").UntilAsync(Page);
        Assert.NotEqual(killed, await lab.RunAsync(Processes));
    }

    private static async Task KeepsAnAllowListThatCannotBeSavedAsync(MachineLab lab)
    {
        const string Code = "curl -sm 60 --noproxy '*' -o /dev/null -w '%{http_code}' -H 'Host: later.test' http://127.0.0.1/";
        Shell server = lab.On("server");
        await server.RunAsync(Up);
        await server.UntilAsync("200", Code);

        // A mount point cannot be replaced by a rename, so each save fails.
        string table = (await server.RunAsync("echo /run/kapell/*/ingress/table")).Trim();
        await server.RunAsync($"mount --bind {table} {table}");
        await server.RunAsync("kubectl annotate ingress later nginx.ingress.kubernetes.io/whitelist-source-range=192.0.2.0/24");
        await server.UntilAsync("403", Code);
        await lab.SignalAsync("server", "KILL");
        string killed = (await server.RunAsync(Processes)).Trim();
        await server.RunAsync($"kill -9 {killed}");
        await server.UntilAsync($"{Processes} | grep -vx {killed}");
        await server.RunAsync($"test ! -s {table}");
        await server.RefusesAsync("000", Code);

        await server.RunAsync(Up);
        await server.UntilAsync("403", Code);
        await server.RunAsync($"umount {table}");
    }
}
