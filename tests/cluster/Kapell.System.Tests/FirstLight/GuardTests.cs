using System.Text;
using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The default permissions of users, nodes and pods that docs/cluster/security.md describes.</summary>
[Collection(Lanes.FirstLightUsers)]
public sealed class GuardTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Https = $"{Curl} --cacert {Data}/pki/ca.crt";
    private const string Secret = "{apiVersion: v1, kind: Secret, metadata: {name: guarded}, stringData: {word: unreadable-word}}";

    [Fact(Explicit = true)]
    public async Task Keys_secrets_and_volumes_are_closed_to_the_machines_users()
    {
        await Api.CreateAsync(Secret);
        await Api.CreateAsync("""
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: claim}
            spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Mi}}}
            """);
        KubeObject pod = await RunPodAsync("box", """
            securityContext: {runAsUser: 1000}
            volumes: [{name: s, secret: {secretName: guarded}}, {name: c, persistentVolumeClaim: {claimName: claim}}]
            containers:
            - name: a
              image: busybox
              command: [sh, -c, "echo mine >/c/data; sleep 9999"]
              volumeMounts: [{name: s, mountPath: /s}, {name: c, mountPath: /c}]
            """);
        await Kubectl.UntilAsync("^mine\nunreadable-word$", "exec box -- cat /c/data /s/word");

        await Machine.SaysAsync("BEGIN CERTIFICATE", $"{AsNobody} cat {Data}/pki/ca.crt");
        string[] closed =
        [
            "kubeconfig", "pki/ca.key", "pki/sa.key", "pki/encryption.yaml", "conf/kubelet.kubeconfig", "conf/audit-policy.yaml",
            "log/audit.log", "etcd", "volumes", "manifests", "kubelet", "kubelet/pods", $"kubelet/memory/{pod.Uid}",
        ];
        foreach (string path in closed)
        {
            await Machine.RefusesAsync("Permission denied", $"test -e {Data}/{path} && {AsNobody} cat {Data}/{path}");
        }

        await Machine.SaysAsync("^tmpfs$", $"stat -f -c %T {Data}/kubelet/memory/{pod.Uid}");
        await Machine.SaysAsync("^8192$", $"find /sys/fs/cgroup -path '*/pod{pod.Uid}/pids.max' | xargs cat");

        // grep ends with 2 if a file vanishes meanwhile.
        TestProcess.Outcome search = await Wait.ForAsync(
            () => Machine.TryAsync($"grep -rlF unreadable-word {Data}/etcd {Data}/kubelet/pods/{pod.Uid} {Data}/log"),
            static grep => grep.ExitCode != 2);
        Assert.Equal(new TestProcess.Outcome(1, "", ""), search);
    }

    [Fact(Explicit = true)]
    public async Task A_pods_account_has_no_rights()
    {
        foreach (string action in (string[])["list pods", "get secrets", "create pods"])
        {
            await Kubectl.RefusesAsync("^no$", $"auth can-i {action} --as=system:serviceaccount:{Namespace}:default");
        }
    }

    [Fact(Explicit = true)]
    public async Task An_editor_stays_in_the_namespace_and_is_audited()
    {
        const string Level = "pod-security.kubernetes.io/enforce";
        await Kubectl.SaysAsync("labeled", $"label namespace {Namespace} {Level}=baseline");
        await Kubectl.SaysAsync("created", "create rolebinding eve --clusterrole=edit --user=eve");
        await Api.CreateAsync(Secret);
        await Api.CreateAsync(Pod("held", $"schedulerName: none\n{Nginx}"));
        Kubectl eve = Kubectl.With("--as=eve");
        await eve.UntilAsync("^guarded ", "get secret guarded");
        await eve.RefusesAsync("forbidden", "get secrets -n kube-system");
        await eve.RefusesAsync("forbidden", "get nodes");
        await eve.RefusesAsync("forbidden", "create rolebinding more --clusterrole=admin --user=eve");
        await eve.RefusesAsync("forbidden", """patch pod held --subresource=status --type=merge -p '{"status":{"podIP":"127.0.0.1"}}'""");
        await eve.RefusesAsync("forbidden", $"label --overwrite namespace {Namespace} {Level}=privileged");
        await eve.RefusesAsync("violates PodSecurity \"baseline:latest\": privileged", "run root --image=busybox --privileged");

        string entries = $"grep '\"eve\".*/guarded\\|/guarded.*\"eve\"' {Data}/log/audit.log";
        await Machine.UntilAsync(entries);
        JsonElement entry = JsonElement.Parse(Lines(await Machine.RunAsync(entries))[0]);
        Assert.Equal("kubernetes-admin", entry.Get("user").Text("username"));
        Assert.Equal("eve", entry.Get("impersonatedUser").Text("username"));
        Assert.Equal("secrets", entry.Get("objectRef").Text("resource"));
    }

    [Fact(Explicit = true)]
    public async Task The_kubelet_shows_monitoring_only_its_metrics()
    {
        await Kubectl.SaysAsync("created", "create serviceaccount monitor");
        await Kubectl.SaysAsync("created", $"create clusterrole {Namespace} --verb=get --resource=nodes/metrics");
        await Kubectl.RunAsync($"create clusterrolebinding {Namespace} --clusterrole={Namespace} --serviceaccount={Namespace}:monitor");
        string monitor = Bearer(await Kubectl.RunAsync("create token monitor"));
        string other = Bearer(await Kubectl.RunAsync("create token default"));
        long port = (await Cluster.GetAsync(Resources.Nodes, Node)).Status.Get("daemonEndpoints", "kubeletEndpoint").Long("Port");
        string kubelet = $"{Https} --fail-with-body https://127.0.0.1:{port}";

        await Machine.UntilAsync("^kubelet_running_pods", $"{kubelet}/metrics {monitor}");
        await Machine.RefusesAsync(
            $@"Forbidden \(user=system:serviceaccount:{Namespace}:monitor, verb=get, resource=nodes, subresource\(s\)=\[pods proxy\]\)",
            $"{kubelet}/pods {monitor}");
        await Machine.RefusesAsync("Forbidden", $"{kubelet}/metrics {other}");
        await Machine.RefusesAsync("Unauthorized", $"{kubelet}/metrics");
    }

    [Fact(Explicit = true)]
    public async Task A_node_reads_only_the_secrets_of_its_pods()
    {
        await Api.CreateAsync(Secret);
        await Api.CreateAsync("{apiVersion: v1, kind: Secret, metadata: {name: other}}");
        await RunPodAsync("web", "volumes: [{name: s, secret: {secretName: guarded}}]\n" + Nginx);
        Kubectl node = Kubectl.With($"--kubeconfig {Data}/conf/kubelet.kubeconfig");
        await node.UntilAsync("^guarded ", "get secret guarded");
        await node.RefusesAsync("forbidden: User .*no relationship found", "get secret other");
        await node.RefusesAsync(
            "can only create mirror pods", $$"""run own --image=busybox --overrides='{"spec":{"nodeName":"{{Node}}"} }'""");
        const string Label = "node-restriction.kubernetes.io/a";
        await node.RefusesAsync($"not allowed to modify labels: {Label}", $"label node {Node} {Label}=b");
    }

    [Fact(Explicit = true)]
    public Task A_servers_certificate_is_no_clients() => WithoutKubeconfig
        .With($"--client-certificate {Data}/pki/apiserver.crt --client-key {Data}/pki/apiserver.key")
        .RefusesAsync("Unauthorized|must be logged in", "get pods");

    [Fact(Explicit = true)]
    public async Task A_token_secret_is_filled_and_goes_with_its_account()
    {
        await Api.CreateAsync("""
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: brief}}
            ---
            apiVersion: v1
            kind: Secret
            metadata: {name: token, annotations: {kubernetes.io/service-account.name: brief}}
            type: kubernetes.io/service-account-token
            """);
        KubeObject filled = await Api.UntilAsync(Resources.Secrets, "token", static secret => secret.Root.Get("data").Has("token"));
        string token = Encoding.UTF8.GetString(filled.Root.Get("data", "token").GetBytesFromBase64());
        await WithoutKubeconfig.UntilAsync($"^Username +system:serviceaccount:{Namespace}:brief$", $"auth whoami --token {token}");
        await Api.DeleteAsync(Resources.ServiceAccounts, "brief");
        await Api.UntilGoneAsync(Resources.Secrets, "token");
    }

    private static string Bearer(string token) => $"-H 'Authorization: Bearer {token.Trim()}'";
}
