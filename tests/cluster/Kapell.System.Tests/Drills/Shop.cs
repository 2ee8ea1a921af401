using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>The web pods and PostgreSQL of <c>examples/shop</c>. The database and the client are on node1, which no drill breaks.</summary>
internal sealed class Shop : IDisposable
{
    public const int Pods = 4;

    // The web pods have short tolerations, so they are rescheduled quickly. They wait for the database, to avoid a crash's back-off.
    public const string Objects = """
        {apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}
        ---
        {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
        ---
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: db}
        spec:
          selector: {matchLabels: {app: db}}
          template:
            metadata: {labels: {app: db}}
            spec:
              nodeSelector: {kubernetes.io/hostname: node1}
              automountServiceAccountToken: false
              securityContext: {fsGroup: 1000}
              containers:
              - name: postgres
                image: shop/db:1
                readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
                volumeMounts: [{name: data, mountPath: /data}]
                command:
                - sh
                - -c
                - |
                  PATH=/usr/lib/postgresql/15/bin:$PATH
                  if [ ! -s /data/pg/PG_VERSION ]; then
                    initdb -D /data/pg -U shop -A trust --no-sync && echo host all all all trust >>/data/pg/pg_hba.conf
                  fi
                  exec postgres -D /data/pg -c 'listen_addresses=*' -c unix_socket_directories=/tmp
          volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
        ---
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 3
          strategy: {rollingUpdate: {maxSurge: 3, maxUnavailable: 0}}
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              tolerations:
              - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
              - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
              topologySpreadConstraints:
              - maxSkew: 1
                topologyKey: kubernetes.io/hostname
                whenUnsatisfiable: ScheduleAnyway
                labelSelector: {matchLabels: {app: web}}
                matchLabelKeys: [pod-template-hash]
              containers:
              - name: web
                image: shop/web:1
                env: [{name: PASSWORD, value: none}]
                readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
                command: [bash, -c, 'until timeout 5 bash -c ": </dev/tcp/db/5432"; do sleep 1; done; exec python3 /srv/shop.py']
        """;

    private readonly MachineNetwork _network;
    private readonly Pace _pace;
    private readonly Uri _orders;
    private readonly HttpClient _client;

    private Shop(MachineNetwork network, string address, Pace pace)
    {
        (_network, _pace, _orders) = (network, pace, new Uri($"http://{address}/orders"));
        _client = new HttpClient(new SocketsHttpHandler { UseProxy = false, ConnectCallback = ConnectAsync });

        // The Service chooses a pod for each connection.
        _client.DefaultRequestHeaders.ConnectionClose = true;
    }

    public static async Task<Shop> StartAsync(MachineLab lab, Pace pace)
    {
        Shell server = lab.On("server1");
        await server.ApplyAsync(Objects);
        await server.RunAsync("kubectl rollout status statefulset/db");
        await server.RunAsync("kubectl rollout status deployment/web");
        string address = await server.RunAsync("kubectl get service web -ojsonpath={.spec.clusterIP}");
        return new Shop(await MachineNetwork.EnterAsync(lab.On("node1")), address, pace);
    }

    public async Task OrderAsync(string item)
    {
        using CancellationTokenSource deadline = new(_pace.WriteMax);
        using StringContent content = new(item);
        using HttpResponseMessage response = await _client.PostAsync(_orders, content, deadline.Token);
        response.EnsureSuccessStatusCode();
    }

    public async Task<string[]> OrdersAsync(CancellationToken cancellation)
    {
        JsonElement orders = JsonElement.Parse(await _client.GetStringAsync(_orders, cancellation));
        return [.. orders.EnumerateArray().Select(static order => order.Text("item"))];
    }

    public void Dispose()
    {
        _client.Dispose();
        _network.Dispose();
    }

    private async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        Socket socket = await _network.CreateSocketAsync(cancellation);
        try
        {
            await socket.ConnectAsync(IPAddress.Parse(_orders.Host), _orders.Port).WaitAsync(_pace.ConnectMax, cancellation);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
