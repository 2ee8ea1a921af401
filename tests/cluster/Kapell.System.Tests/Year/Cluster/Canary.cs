namespace Kapell.SystemTests.Year.Cluster;

/// <summary>The state of a node's probe pod, read through its host port, which needs no server.</summary>
/// <param name="Start">A random word that changes with each start of the container.</param>
/// <param name="Setting">The content of the mounted ConfigMap.</param>
internal sealed record Canary(string Pod, string Start, string Setting, string Token)
{
    public const string Manifests = """
        {apiVersion: v1, kind: ConfigMap, metadata: {name: canary-variables}, data: {A: b}}
        ---
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: canary}
        spec:
          selector: {matchLabels: {probe: canary}}
          template:
            metadata: {labels: {probe: canary}}
            spec:
              terminationGracePeriodSeconds: 1
              volumes: [{name: setting, configMap: {name: canary}}]
              containers:
              - name: canary
                image: busybox
                imagePullPolicy: IfNotPresent
                ports: [{containerPort: 80, hostPort: 8099}]
                envFrom: [{configMapRef: {name: canary-variables}}]
                volumeMounts: [{name: setting, mountPath: /setting}]
                command:
                - sh
                - -c
                - |
                  mkdir -p /tmp/cgi-bin; cd /tmp; cat /proc/sys/kernel/random/uuid >start; mkfifo crash
                  files='/etc/hostname /tmp/start /setting/value /var/run/secrets/kubernetes.io/serviceaccount/token'
                  printf '#!/bin/sh\necho; for file in %s; do echo `cat $file`; done' "$files" >cgi-bin/state
                  printf '#!/bin/sh\necho; echo >/tmp/crash' >cgi-bin/crash
                  chmod +x cgi-bin/*; httpd; cat crash; exit 1
        """;

    private const string Get = "curl -sSf -m 5 --noproxy '*' http://$(hostname -i):8099/cgi-bin";

    /// <summary>Returns the command that creates or changes the mounted ConfigMap.</summary>
    public static string Configure(string setting) =>
        Machine.Apply($$$"""{apiVersion: v1, kind: ConfigMap, metadata: {name: canary}, data: {value: "{{{setting}}}"}}""");

    public static async Task<Canary> ReadAsync(Machine node)
    {
        string[] lines = (await node.RunAsync($"{Get}/state")).Split('\n');
        return new Canary(lines[0], lines[1], lines[2], lines[3]);
    }

    /// <summary>Crashes this start of the container, if it still runs, and asserts that a later one answers.</summary>
    public async Task ProbeRestartAsync(Machine node)
    {
        if ((await ReadAsync(node)).Start == Start)
        {
            Assert.Fail($"{node.Name}: the container has just been told to crash: {await node.TryAsync($"{Get}/crash")}");
        }
    }
}
