using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A pod writes 50 MB a second into a claim of 200 MiB. A neighbour must start before the owner deletes the files.</summary>
internal sealed class GreedyPod(string machine) : Step($"overfill-claim {machine}", machine)
{
    private const string UntilDiskIsSteady = """
        free() { df --output=avail -BM /run/lab/disk | tail -1 | tr -d ' M'; }
        sleep 10; while before=$(free); sleep 5; [ $((before - $(free))) -ge 40 ]; do :; done
        """;

    private string Manifests => $$$"""
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: greedy-{{{machine}}} }
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 200Mi}} }
        ---
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: greedy-{{{machine}}} }
        spec:
          selector: {matchLabels: {greedy: {{{machine}}} }}
          template:
            metadata: {labels: {greedy: {{{machine}}} }}
            spec:
              nodeSelector: {kubernetes.io/hostname: {{{machine}}} }
              terminationGracePeriodSeconds: 1
              volumes: [{name: data, persistentVolumeClaim: {claimName: greedy-{{{machine}}} }}]
              containers:
              - name: writer
                image: busybox
                imagePullPolicy: IfNotPresent
                volumeMounts: [{name: data, mountPath: /data}]
                command: [sh, -c, 'while sleep 0.5; do fallocate -l 25000000 /data/`cat /proc/sys/kernel/random/uuid`; done']
        """;

    public static IEnumerable<Step> Choices(Shape shape) =>
        shape.IsSmall ? shape.Machines.Select(static name => new GreedyPod(name)) : [];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        if (await cluster.Servers[0].AttemptAsync(Machine.Apply(Manifests)))
        {
            await cluster[machine].RunAsync(UntilDiskIsSteady, Owner.CommandSeconds);
        }

        await meanwhile();
        cluster.Chores.Add(() => CheckAndDeleteAsync(cluster));
    }

    private async Task CheckAndDeleteAsync(YearCluster cluster)
    {
        Machine server = cluster.Servers[0];
        HashSet<string> pods = [];
        await cluster.Owner.DemandAsync($"a new pod starts on {machine}, beside an overfilled claim", async () =>
        {
            pods.Add((await Canary.ReadAsync(cluster[machine])).Pod);
            await server.RunAsync($"kubectl delete pod {pods.First()} --ignore-not-found --wait=false");
            Assert.True(pods.Count > 1, $"{pods.First()} still answers");
        });
        await cluster.Owner.DemandAsync("the claim can be deleted", () => server.RunAsync(
            $"kubectl delete deployment,persistentvolumeclaim greedy-{machine} --ignore-not-found"));
    }
}
