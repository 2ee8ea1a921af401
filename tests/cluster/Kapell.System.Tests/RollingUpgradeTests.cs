using Kapell.SystemTests.Harness;
using Kapell.SystemTests.Hosting;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>
/// Three servers go from the former release to this one and back, one at a time and under writes. The hosted cluster's manager and routers
/// change with them; its pods have this release's image throughout.
/// </summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
public sealed class RollingUpgradeTests
{
    private const string Kubectl = "kubectl --kubeconfig /var/lib/kapell/kubeconfig", InTeam = "kubectl --kubeconfig /tmp/team.yaml";
    private const string Installed = "/run/lab/program/kapell";
    private const string ClaimOfNode = "kubectl get pods -l kapell.io/node-pod -ojsonpath={..claimName}";
    private const string ControlPlane = "kubectl get pods -l kapell.io/volume -ojsonpath={..containerID}";

    /// <summary>The former release runs on the JIT, which would spend a fifth of its short life on optimizing.</summary>
    private const string NoTiering = "DOTNET_TC_CallCountingDelayMs=FFFFFF";

    /// <summary>A pod that adds a line to its volume at each start.</summary>
    private const string Diary = """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: diary}
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
        ---
        apiVersion: v1
        kind: Pod
        metadata: {name: diary}
        spec:
          volumes: [{name: data, persistentVolumeClaim: {claimName: diary}}]
          containers:
          - name: writer
            image: busybox
            imagePullPolicy: IfNotPresent
            volumeMounts: [{name: data, mountPath: /data}]
            command: [sh, -c, 'trap exit TERM; echo started >>/data/diary; sleep 9999 & wait']
        """;

    private static readonly string[] Servers = ["server", "node1", "node2"];

    [Fact(Explicit = true)]
    public async Task Three_servers_with_Consul_and_a_hosted_cluster_are_upgraded_and_downgraded_under_writes()
    {
        (string images, string former) = (await NodeImage.FolderAsync(), await FormerRelease.ProgramAsync(asOneFile: true));
        await using MachineLab lab = new();
        await lab.LabAsync("up", "--nodes=2", "--images", images);
        lab.SetWeight(Servers.Length);
        await StartServersAsync(lab, former);
        await HostingLab.ExplainFailureAsync(lab, ["server"], async () =>
        {
            await StartHostedClusterAsync(lab);
            string controlPlane = await lab.RunAsync(ControlPlane);
            Assert.Matches("containerd://", controlPlane);
            NumberWriter[] writers = await Task.WhenAll(
            [
                .. Servers.Select(server => NumberWriter.OfKubernetesAsync(lab.On(server), server, Kubectl)),
                NumberWriter.OfKubernetesAsync(lab.On("server"), "team", InTeam),
                NumberWriter.OfConsulAsync(lab.On("server")),
            ]);
            await Task.WhenAll(writers.Select(static writer => writer.GoesOnWithoutLossAsync()));

            await lab.InstallAsync(Programs.Kapell, "server", "/var/next");
            await lab.On("server").SaysAsync("(?s)note, from .* clusters default/team.*dry run", "/var/next upgrade /var/next --dry-run");
            foreach (string program in (string[])[Programs.Kapell, former])
            {
                await UpgradeAsync(lab, program);
                await Task.WhenAll(writers.Select(static writer => writer.GoesOnWithoutLossAsync()));
                await lab.On("server").UntilAsync("^team-", $"sleep 1; {ClaimOfNode}");
                await lab.UntilAsync("started\nstarted\n", $"{InTeam} exec diary -- cat /data/diary");
                Assert.Equal(controlPlane, await lab.RunAsync(ControlPlane));
            }
        });
    }

    private static async Task StartServersAsync(MachineLab lab, string former)
    {
        await Task.WhenAll(Servers.Select(async server =>
        {
            await lab.On(server).RunAsync(MachineLab.Wipe);
            await lab.InstallAsync(former, server, Installed);
        }));
        await lab.RunAsync($"{NoTiering} kapell up {MachineLab.StartFlags} {HostingLab.Flags} --consul --virtual-ip 10.9.0.200");
        foreach (string server in Servers[1..])
        {
            await lab.On(server).RunAsync($"{NoTiering} {await ThreeServers.InviteAsync(lab.On("server"))}");
        }
    }

    private static async Task StartHostedClusterAsync(MachineLab lab)
    {
        await HostingLab.PullImageAsync(lab, "server");
        await lab.RunAsync("kubectl label namespace default kapell.io/node-pods=allowed");
        await lab.On("server").ApplyAsync("""
            apiVersion: kapell.io/v1alpha1
            kind: Cluster
            metadata: {name: team}
            spec: {nodeSelector: {kubernetes.io/hostname: server}, nodeGroups: [{name: a, kind: Pods, min: 1, max: 1, memory: 1Gi}]}
            """);
        await lab.RunAsync("kubectl wait cluster/team --for=condition=Ready --timeout=5m");
        await lab.RunAsync("kapell cluster kubeconfig team >/tmp/team.yaml");
        await lab.RunAsync("printf '%s' \"$1\" >/tmp/diary.yaml", Diary);
        await lab.On("server").UntilAsync($"{InTeam} apply -f /tmp/diary.yaml");
        await lab.UntilAsync("started\n", $"{InTeam} exec diary -- cat /data/diary");
        Assert.Empty(await lab.RunAsync(ClaimOfNode));
    }

    private static async Task UpgradeAsync(MachineLab lab, string program)
    {
        string digest = (await TestProcess.RunAsync("sha256sum", program)).Split(' ')[0];
        await lab.InstallAsync(program, "server", "/var/next");
        await lab.On("server").UntilAsync("node1.*node2.*server.* vote$", ThreeServers.StatusWellOrNot);
        await lab.RunAsync("kapell upgrade /var/next");
        foreach (string server in Servers)
        {
            await lab.On(server).UntilAsync($"^755\n{digest}", $"stat -c %a {Installed}; sha256sum {Installed}");
        }
    }
}
