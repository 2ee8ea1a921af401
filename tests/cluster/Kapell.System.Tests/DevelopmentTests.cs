using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Named clusters with real containers, as a developer uses them.</summary>
public sealed class DevelopmentTests
{
    private const string OwnKubeconfig = """
        mkdir .kube; cat >.kube/config <<END
        # written by hand
        current-context: ""
        clusters:
          - {name: work, cluster: {server: "https://127.0.0.1:1"}}
        contexts: []
        users: []
        END
        """;

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task The_page_works_without_root_and_with_two_workers()
    {
        string page = File.ReadAllText(Checkout.PathOf("docs/cluster/developing.md"));
        string Blocks(string type) =>
            string.Concat(Regex.Matches(page, $"```{type}\n(.*?)```", RegexOptions.Singleline).Select(static m => m.Groups[1].Value));
        await using Workstation station = await Workstation.StartAsync(Workstation.Developer);
        string script = Blocks("sh").Replace("up --name dev", "up --name dev --workers 2 --ready-timeout 5m", StringComparison.Ordinal);

        string said = await station.RunAsync($"cd '{Checkout.Root}'\n{script}");

        Assert.Contains("node dev-worker2", said);
        string[] shown = Blocks("text").Trim().Split('\n');
        Assert.Equal(shown, said.Split('\n').Where(line => shown.Contains(line)));
    }

    [Theory(Explicit = true)]
    [InlineData(Workstation.Root)]
    [InlineData(Workstation.Developer)]
    [Trait(Suite.Name, Suite.Slow)]
    public Task A_cluster_from_a_kind_file_takes_images_is_reset_and_leaves_nothing(string user) =>
        UseKindClusterAsync(user, isReplacedByBackup: false);

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Soak)]
    public Task A_cluster_from_a_kind_file_comes_back_from_its_backup() =>
        UseKindClusterAsync(Workstation.Developer, isReplacedByBackup: true);

    private static async Task UseKindClusterAsync(string user, bool isReplacedByBackup)
    {
        await using Workstation station = await Workstation.StartAsync(user);
        await station.RunAsync(OwnKubeconfig);
        string before = await station.InventoryAsync();
        bool canUpgrade = !File.Exists(Programs.Kapell + ".dll"); // an upgrade takes a single file
        if (canUpgrade)
        {
            await station.RunAsync($"install -D '{Programs.Kapell}' installed/kapell");
        }

        await station.RunAsync("""
            mkdir site; echo mounted >site/index.html
            umask 077
            kapell up --registry --consul --config - <<END
            kind: Cluster
            apiVersion: kind.x-k8s.io/v1alpha4
            nodes:
            - role: control-plane
              image: kindest/node:v1.33.1
              extraPortMappings: [{containerPort: 30080, hostPort: 8080}]
            - role: worker
              extraPortMappings: [{containerPort: 80, hostPort: 8081}]
              labels: {node-role.kubernetes.io/web: "yes"}
              extraMounts: [{hostPath: site, containerPath: /site, readOnly: true}]
            END
            umask 022
            kapell images import /var/lib/kapell/images/busybox.tar --as app:dev --name kind
            kubectl create service nodeport web --tcp=80 --node-port=30080
            kubectl create ingress web --class=nginx --rule='/*=web:80'
            kubectl create --validate=false -f - <<END
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: data}
            spec: {storageClassName: standard, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
            ---
            apiVersion: v1
            kind: Pod
            metadata: {name: web, labels: {app: web}}
            spec:
              nodeSelector: {node-role.kubernetes.io/web: "yes"}
              volumes: [{name: site, hostPath: {path: /site}}, {name: data, persistentVolumeClaim: {claimName: data}}]
              securityContext: {runAsUser: 1000}
              containers:
              - {name: web, image: "app:dev", imagePullPolicy: Never, command: [httpd, -f, -h, /www],
                 volumeMounts: [{name: site, mountPath: /www/site}, {name: data, mountPath: /www/data}]}
            END
            """);
        await station.UntilAsync("curl -sm 5 localhost:8080/site/", "mounted");
        Assert.Contains("Read-only", await station.RunAsync("kubectl exec web -- touch /www/site/new", exitCode: 1));
        await station.UntilAsync("curl -sm 5 localhost:8081/site/", "mounted");
        await station.RunAsync("""
            echo '{"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "nginx"},
              "spec": {"controller": "k8s.io/ingress-nginx"}}' | kubectl create --validate=false -f -
            """);
        await station.UntilAsync("! curl -fsm 5 localhost:8081/site/", "");
        if (canUpgrade && user == Workstation.Developer)
        {
            await station.RunAsync("cp installed/kapell next; echo >>next; kapell upgrade next --name kind; cmp next installed/kapell");
            Assert.Contains("of an isolated node", await station.RunAsync("./next status --name kind || true"));
            Assert.Equal("0", await station.RunAsync("kubectl get pod web -o jsonpath={..restartCount}"));
        }

        await station.UntilAsync("curl -sm 5 -X PUT -d saved localhost:8500/v1/kv/key", "true");
        await station.RunAsync("""
            kubectl exec web -- sh -c 'echo saved >/www/data/index.html'
            kapell save kind
            curl -fs -X PUT -d later localhost:8500/v1/kv/key
            kubectl exec web -- sh -c 'echo later >/www/data/index.html'
            kubectl create configmap later
            kapell reset kind --yes
            """);
        await station.UntilAsync("curl -sm 5 localhost:8080/data/", "saved");
        await station.UntilAsync("curl -sm 5 localhost:8500/v1/kv/key?raw", "saved");
        Assert.Contains("NotFound", await station.RunAsync("kubectl get configmap later", exitCode: 1));

        // The worker has both tags with busybox, before they get nginx.
        await station.RunAsync("""
            push() { mkdir -p $1; tar -C $1 -xf /var/lib/kapell/images/$1.tar
              skopeo copy -q --dest-tls-verify=false oci:$1 docker://localhost:16002/$2; }
            kapell images import /var/lib/kapell/images/busybox.tar --as localhost:16002/app:dev --name kind
            kapell images import /var/lib/kapell/images/nginx.tar --as app:dev --name kind
            push nginx app:dev; push pause unused:1; push pause idle:1; push pause idle:2
            kubectl create deployment idle --image=localhost:16002/idle:1 --replicas=0
            kubectl create cronjob idle --image=localhost:16002/idle:2 --schedule='0 0 29 2 *'
            kubectl run imported --image=app:dev --restart=Never --command -- nginx -v
            kubectl run pushed --image=localhost:16002/app:dev --restart=Never --command -- nginx -v
            """);
        await station.UntilAsync("kubectl get pod imported pushed -o jsonpath={..phase}", "Succeeded Succeeded");
        Assert.Contains("saved state", await station.RunAsync("kapell images prune --all --name kind", exitCode: 1));
        Assert.Contains("nothing was changed", await station.RunAsync("echo n | kapell save kind saved --delete", exitCode: 1));
        Assert.Equal("STATE\nsaved", await station.RunAsync("kapell save kind --list | cut -d' ' -f1"));
        await station.RunAsync("kapell save kind saved --delete --yes");
        await station.RunAsync("kapell images rm app:dev --name kind; kapell images prune --all --name kind");
        Assert.Equal("localhost:16002/app:dev", await station.RunAsync("kapell images list --name kind | grep 'app\\|unused'"));
        Assert.Equal("2", await station.RunAsync("kapell images list --name kind | grep -c idle"));
        Assert.Contains("localhost:16002", await station.RunAsync("kubectl -n kube-public get cm local-registry-hosting -o yaml"));
        Assert.DoesNotContain("unknown folder", await station.RunAsync("kapell backup save --name kind")); // DataPart.All must list each

        if (user == Workstation.Developer)
        {
            await RestoreCopyAsync(station);
        }

        if (isReplacedByBackup)
        {
            await ReplaceByBackupAsync(station);
        }

        const string Foreign = "$KAPELL_CLUSTERS/kind/volumes/foreign";
        await station.RunAsync($"mkdir {Foreign}; mount --bind site {Foreign}", user: Workstation.Root);
        Assert.Contains("unmount it first", await station.RunAsync("kapell delete kind --yes", exitCode: 1));
        await station.RunAsync($"umount {Foreign}", user: Workstation.Root);
        await station.RunAsync("kill -9 $(cat $KAPELL_CLUSTERS/kind/kapell.pid); kapell delete kind --yes");
        Assert.Equal("mounted", await station.RunAsync("cat site/index.html"));
        await AssertAsBeforeAsync(station, before);
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task An_ordinary_user_is_told_what_is_missing_and_then_runs_nginx()
    {
        const string Up = "kapell up --detach --ready-timeout 5m", Kubectl = "kubectl --kubeconfig .local/share/kapell/kubeconfig";
        await using Workstation station = await Workstation.StartAsync(Workstation.Developer);
        await station.RunAsync("echo other:100000:65536 >/etc/subuid; chmod 600 /dev/net/tun", user: Workstation.Root);
        string said = await station.RunAsync($"{Up}; kapell down");
        Assert.Contains("simulated, because containers need root, or access to /dev/net/tun, and subordinate user IDs", said);
        await station.RunAsync(Regex.Match(said, "for real containers: (sudo .*); then").Groups[1].Value, user: Workstation.Root);
        Assert.Contains("simulated, because it was so", await station.RunAsync($"{Up}; kapell down"));

        Assert.Contains("limits of CPU and memory are not enforced", await station.RunAsync($"{Up} --node real"));
        await station.RunAsync($"{Kubectl} run web --image=nginx --port 80 --expose; {Kubectl} create ingress web --rule='/*=web:80'");
        const string Visit = "curl -fsIm 5 localhost:15080 | grep -o nginx";
        await station.UntilAsync(Visit, "nginx");
        Assert.Contains("start worker process", await station.RunAsync($"{Kubectl} logs web"));
        Assert.Contains("containerd, process", await station.RunAsync("kapell status || true"));
        Assert.Contains("loaded on", await station.RunAsync("kapell images import /var/lib/kapell/images/busybox.tar --as app:1"));

        string call = $"{Kubectl} exec client -- sh -c 'nc -w 3 web 80 </dev/null 2>/dev/null && echo open || echo closed'";
        await station.RunAsync($"{Kubectl} run client --image=app:1 -- sleep 1000");
        await station.UntilAsync(call, "open");
        await station.RunAsync($$"""
            {{Kubectl}} create --validate=false -f - <<END
            apiVersion: networking.k8s.io/v1
            kind: NetworkPolicy
            metadata: {name: closed}
            spec: {podSelector: {}, policyTypes: [Ingress]}
            END
            """);
        await station.UntilAsync(call, "closed");

        await station.RunAsync($"{Kubectl} delete networkpolicy closed");
        foreach (string signal in (string[])["KILL", "STOP"])
        {
            string former = await station.RunAsync($"pgrep -x slirp4netns && pkill -{signal} -x slirp4netns");
            await station.UntilAsync($"! kill -0 {former} 2>/dev/null && pgrep -x slirp4netns >/dev/null", "");
            await station.UntilAsync("kapell status >/dev/null", "");
            await station.UntilAsync(call, "open");
        }

        await station.RunAsync("kapell down --keep-containers");
        await station.RunAsync("ip address add 192.168.7.1 dev lo", user: Workstation.Root);
        await station.RunAsync($"{Up} --bind-address 192.168.7.1 --metrics-address 192.168.7.1; kapell kubeconfig >printed");
        await station.UntilAsync(Visit, "nginx");
        await station.RunAsync("grep -q //192.168.7.1:6443 printed; kubectl --kubeconfig printed get nodes");
        await station.UntilAsync("curl -fsm 5 192.168.7.1:10249/metrics >/dev/null && curl -fsm 5 localhost:10266/metrics >/dev/null", "");
        Assert.Equal("0", await station.RunAsync($"{Kubectl} get pod web -o jsonpath={{..restartCount}}"));
        Assert.Contains("without sudo", await station.RunAsync("kapell down --data-dir .local/share/kapell", 1, Workstation.Root));

        await station.RunAsync($$"""
            kapell backup save $PWD/own.backup; kapell down --now
            export KAPELL_RECOVERY_PHRASE=$(cat .local/share/kapell/pki/recovery-phrase)
            mv .local/share/kapell/images .; unshare --map-auto --map-root-user rm -rf .local/share/kapell
            kapell restore own.backup; mv -T images .local/share/kapell/images; {{Up}}
            """);
        await station.UntilAsync(Visit, "nginx");
        await station.RunAsync("cp /bin/false test; cp test setsid; kapell down --now | grep 'pod.* stopped'"); // PATH comes first
        await station.UntilAsync("! grep -sh 'kapell\\|slirp\\|containerd\\|nginx' /proc/[0-9]*/comm", "");
    }

    [Theory(Explicit = true)]
    [InlineData(Workstation.Root)]
    [InlineData(Workstation.Developer)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task Only_mapped_ports_leave_a_node_and_its_files_are_its_own(string user)
    {
        await using Workstation station = await Workstation.StartAsync(user);
        await station.RunAsync("""
            ip netns add other; ip link add lan up type veth peer name lan netns other; ip address add 192.168.7.1/24 dev lan
            printf 'link set lan up\naddress add 192.168.7.2/24 dev lan\nroute add default via 192.168.7.1\n' | ip -n other -batch -
            mkdir site; echo outside >site/index.html
            python3 -m http.server -d site -b 127.0.0.1 3000 &>/dev/null &
            nsenter --net=/run/netns/other python3 -m http.server -d site 3000 &>/dev/null &
            """, user: Workstation.Root);
        await station.RunAsync("""
            echo secret,ann,1 >tokens.csv
            kapell up --name dev --registry --port 8000:8000 --port 0.0.0.0:8001:3000 --ready-timeout 5m \
              --apiserver-arg token-auth-file=tokens.csv
            curl -fsk -H 'Authorization: Bearer secret' https://127.0.0.1:16003/api
            kapell invite --name dev 2>&1 | grep warning
            pod() { kubectl create --validate=false -f - <<END
            apiVersion: v1
            kind: Pod
            metadata: {name: $1}
            spec:
              hostNetwork: $2
              volumes: [{name: www, hostPath: {path: $HOME/$1, type: DirectoryOrCreate}}]
              containers:
              - {name: web, image: busybox, command: [sh, -c, "echo $1 >/www/index.html; exec httpd -f -h /www -p 8000"],
                 ports: [{containerPort: 8000, hostPort: $3}], volumeMounts: [{name: www, mountPath: /www}]}
            END
            }
            pod network true 8000; pod port false 3000
            """);
        await station.UntilAsync("curl -sm 5 localhost:8000 localhost:8001 127.0.0.1:3000", "network\nport\noutside");
        await station.UntilAsync("kubectl exec network -- timeout 5 wget -qO- 192.168.7.2:3000", "outside");
        await station.RunAsync("test ! -e network; test ! -e port");
        if (user == Workstation.Root)
        {
            await station.UntilAsync("curl -sm 5 10.160.255.1:3000", "port");
        }

        // The other machine's default route leads here, so its packets for the cluster's ranges arrive too.
        const string Scan = """
            for target in {192.168.7.1,10.160.255.1,10.160.254.100}/{3000,8000,8001,10266,1600{0..8}}; do
              nsenter --net=/run/netns/other timeout 5 bash -c ": </dev/tcp/$target && echo $target" 2>/dev/null &
            done | LC_ALL=C sort | xargs
            """;
        Assert.Equal("192.168.7.1/8001", await station.RunAsync(Scan, user: Workstation.Root));
        Assert.Matches("^40[13]$", await station.RunAsync("""
            curl -sko /dev/null -w '%{http_code}' https://127.0.0.1:16003/api/v1/pods
            for file in .kube/config $KAPELL_CLUSTERS/dev/{kubeconfig,pki/admin.key,etcd/member,isolated-node/disk}; do
              test ! -r $file
            done
            """, user: "nobody"));
        if (user == Workstation.Root)
        {
            const string OfHost = "192.168.7.1/16003 192.168.7.1/8001", Node = "10.160.255.1";
            await station.RunAsync("kapell down --name dev --keep-containers");
            await station.RunAsync("kapell up --name dev --tls-san 192.168.7.1 --ready-timeout 5m");
            await station.UntilAsync(Scan, $"{Node}/16003 {OfHost}");
            await station.RunAsync("kapell invite --name dev");
            await station.UntilAsync(Scan, $"{Node}/16003 {Node}/16005 {Node}/16006 {Node}/16007 {OfHost}");
        }
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task An_ordinary_user_takes_a_chapter_of_the_tour_with_machines()
    {
        await using Workstation station = await Workstation.StartAsync(Workstation.Developer);

        string said = await station.RunAsync("XDG_STATE_HOME=$TMPDIR kapell tour --no-questions --lang en restore");

        Assert.Contains("✓", said);
        Assert.DoesNotContain("✗", said);
        await station.RunAsync("test ! -e $TMPDIR/kapell-lab");
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task A_cluster_of_the_former_release_stays_on_the_host_with_its_state_registry_and_addresses()
    {
        string former = await FormerRelease.ProgramAsync();
        await using Workstation station = await Workstation.StartAsync();
        await station.RunAsync(OwnKubeconfig);
        string before = await station.InventoryAsync();
        await station.RunAsync($"""
            '{former}' up --name dev --offline --registry --ready-timeout 5m
            skopeo copy -q --dest-tls-verify=false oci-archive:/var/lib/kapell/images/busybox.tar docker://localhost:16002/app:1
            kubectl run web --image=localhost:16002/app:1 -- sh -c 'echo kept >index.html; exec httpd -f'
            kubectl expose pod web --port 80 --type LoadBalancer
            """);

        // On a busy machine, the JIT compiler can use up the deadline of the command's first call.
        await station.UntilAsync($"'{former}' save dev --yes >/dev/null 2>&1", "");
        await station.RunAsync("kubectl delete service web; kapell down --name dev --keep-containers");

        Assert.Contains("is not isolated", await station.RunAsync("kapell up --name dev --workers 1 --ready-timeout 5m"));
        await station.RunAsync("kapell reset dev --yes");

        await station.UntilAsync("curl -sm 5 localhost:16000 10.160.255.1", "kept\nkept");
        await station.RunAsync("kapell delete dev --yes");
        await AssertAsBeforeAsync(station, before);
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task Failed_starts_keep_their_settings_and_a_late_worker_gets_the_imports()
    {
        await using Workstation station = await Workstation.StartAsync();

        // A file in place of the folder of images fails the first start after the store is founded.
        await station.RunAsync("touch file; kapell up --name dev --images file --port 8080:80 --local-volumes-dir disk", exitCode: 1);
        Assert.Contains("127.0.0.1:8080 leads to port 80",
            await station.RunAsync("kapell up --name dev --images /var/lib/kapell/images --ready-timeout 5m; kapell down --name dev"));
        Assert.Contains("did not join", await station.RunAsync(
            "kapell up --name dev --workers 1 --worker-label tier=web --worker-arg kubelet-arg=wrong=1 --ready-timeout 5m", exitCode: 1));

        // The second import finds a worker that has outlived its server.
        await station.RunAsync("""
            kapell images import /var/lib/kapell/images/busybox.tar --as first:1
            kapell up --name dev --worker-arg= --ready-timeout 5m
            run() { kubectl run $1 --image=$1:1 --image-pull-policy=Never --restart=Never \
              --overrides='{"spec": {"nodeSelector": {"tier": "web"}}}' -- true
              kubectl wait pod/$1 --for=jsonpath={.status.phase}=Succeeded --timeout=5m; }
            run first
            kapell down --name dev --keep-containers
            kapell images import /var/lib/kapell/images/busybox.tar --as second:1
            kapell up --name dev --ready-timeout 5m
            run second
            """);

        // The worker's process crashes and has lost its key, then it freezes, and then its machine crashes.
        await station.RunAsync(": >$KAPELL_CLUSTERS/dev/workers/1/disk/data/pki/kubelet-client.key");
        const string Joined = "[k]apell join";
        foreach ((string signal, string process) in new[] { ("KILL", Joined), ("STOP", Joined), ("KILL", "unshare .*/[w]orkers/1/") })
        {
            string crashed = await station.RunAsync($"pgrep -of '{process}'");
            await station.RunAsync($"kill -{signal} {crashed}");
            await station.UntilAsync($"! kill -0 {crashed} 2>/dev/null && pgrep -f '{process}' >/dev/null", "");
            await station.UntilAsync("test -e $KAPELL_CLUSTERS/dev/workers/1/disk/data/ready.json && pgrep -cf '[k]apell join'", "1");
        }

        Assert.Contains("--local-volumes-dir", await station.RunAsync("kapell save dev", exitCode: 1));
        Assert.Contains("--local-volumes-dir", await station.RunAsync("kapell reset dev --yes", exitCode: 1));
        await station.RunAsync("mkdir disk/foreign $KAPELL_CLUSTERS/dev/volumes/pvc-1; kapell delete dev --yes");
        Assert.Equal("foreign", await station.RunAsync("ls -A disk"));
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task An_import_explains_a_missing_archive_and_a_name_that_is_no_cluster()
    {
        await using Workstation station = await Workstation.StartAsync();
        Assert.Contains("docker save", await station.RunAsync("kapell images import my/app:1", exitCode: 1));
        Assert.Contains("renames", await station.RunAsync("kapell images import /var/lib/kapell/images/pause.tar --name dev --dir ."));
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task Three_clusters_start_at_once_and_each_has_port_80()
    {
        await using Workstation station = await Workstation.StartAsync();
        await station.RunAsync(OwnKubeconfig);
        string before = await station.InventoryAsync();
        string[] names = ["a", "b", "c"];
        await Task.WhenAll(names.Select((name, number) => station.RunAsync($"""
            kapell up --name {name} --port {8080 + number}:80 --ready-timeout 5m
            kubectl --context kapell-{name} run web --image=busybox -- sh -c 'echo {name} >index.html; exec httpd -f'
            kubectl --context kapell-{name} expose pod web --port 80 --type LoadBalancer
            """)));
        await station.UntilAsync("curl -sm 5 localhost:8080 localhost:8081 localhost:8082", "a\nb\nc");
        Assert.Contains("the cluster b", await station.RunAsync("kapell up --name d --port 8081:80", exitCode: 1));
        Assert.Equal("a\nb\nc", await station.RunAsync("kapell list | awk '$2 == \"cluster\" { print $1 }'"));

        // The first deletion is killed as soon as it has stopped the server.
        await station.RunAsync("""
            kapell delete a --yes & while [ -e $KAPELL_CLUSTERS/a/ready.json ]; do sleep 0.02; done; kill -9 $! || true
            kapell delete a --yes
            """);
        await station.UntilAsync("curl -sm 5 localhost:8081 localhost:8082", "b\nc");

        // A pause of the server also stops the nsenter above it.
        await station.RunAsync("server=$(pgrep -f '^/run/lab/program/[k]apell up .*/b$'); kill -STOP $server; sleep 1; kill -CONT $server");
        await Task.WhenAll(names.Select(name => station.RunAsync($"kapell delete {name} --yes")));
        await AssertAsBeforeAsync(station, before);
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public async Task Through_sudo_the_user_gets_the_context_and_Tilt_finds_the_registry()
    {
        string tilt = Programs.OnPath("tilt") ?? Checkout.PathOf("artifacts/clients/bin/tilt");
        Assert.SkipUnless(File.Exists(tilt), "needs tilt: install micromamba, and run ./test slow");
        const string AsUser = "setpriv --reuid nobody --regid nogroup --clear-groups env KUBECONFIG=$HOME/user/config HOME=$HOME/user";
        await using Workstation station = await Workstation.StartAsync();
        await station.RunAsync("install -d -o nobody user; SUDO_USER=nobody KUBECONFIG=user/config kapell up --name dev --registry");

        Assert.Equal("nobody 600", await station.RunAsync("stat -c '%U %a' user/*"));
        Assert.Equal("node/dev-control-plane", await station.RunAsync($"{AsUser} kubectl get nodes -o name"));
        Assert.Contains("localhost:16002", await station.RunAsync($"KUBECONFIG=user/config '{tilt}' doctor | grep 'Local Registry'"));

        // A merge that fails says why, and leaves no lock in kubectl's way.
        const string Merge = "kapell kubeconfig --merge --name dev";
        Assert.Contains("/bad: line", await station.RunAsync($"echo 'a: [' >bad; KUBECONFIG=bad {Merge}", exitCode: 1));
        await station.RunAsync("mkdir full; mount -t tmpfs -o size=64k full full; ! cat /dev/zero >full/filling");
        await station.RunAsync($"KUBECONFIG=full/config {Merge}", exitCode: 1);
        await station.RunAsync($"SUDO_USER=nobody KUBECONFIG=full/config {Merge}", exitCode: 1);
        Assert.Equal("filling", await station.RunAsync("ls -A full; umount full"));

        await station.RunAsync("kapell changes --kubeconfig user/config --context kapell-dev; kapell delete dev --yes");
        Assert.DoesNotContain("kapell", await station.RunAsync("cat user/config"));
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public Task Two_rounds_of_create_and_delete_leave_nothing() => RoundsAsync(2);

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Soak)]
    public Task Twenty_rounds_of_create_and_delete_leave_nothing() => RoundsAsync(20);

    private static async Task RestoreCopyAsync(Workstation station)
    {
        Assert.Matches(", with volumes, epoch 2\n  next: kapell up --name second --consul\n.*\n700\n", await station.RunAsync("""
            kapell backup save $PWD/kind.backup --backup-volumes --name kind
            cp $KAPELL_CLUSTERS/kind/pki/recovery-phrase phrase
            kapell restore kind.backup --name second <phrase 2>&1 | grep 'still runs'
            test ! -e $KAPELL_CLUSTERS/second
            kapell restore kind.backup --name second --copy <phrase
            stat -c %a $KAPELL_CLUSTERS/second
            grep saved $KAPELL_CLUSTERS/second/volumes/*/index.html
            test -e $KAPELL_CLUSTERS/second/own-images/registry/repositories/app/tags/dev
            mkdir tmp; TMPDIR=$PWD/tmp kapell delete second --yes; rmdir tmp
            """));
    }

    /// <summary>Each restored node waits 13 s for its predecessor's heartbeat, so only the soak runs this.</summary>
    private static async Task ReplaceByBackupAsync(Workstation station)
    {
        await station.RunAsync("""
            kapell delete kind --yes
            kapell restore kind.backup --name kind <phrase
            kapell images import /var/lib/kapell/images/busybox.tar --as app:dev --name kind
            kapell up --name kind --port 8080:30080 --mount $PWD/site:/site --ready-timeout 5m
            """);
        await station.UntilAsync("curl -sm 5 localhost:8080/data/", "saved");
    }

    private static async Task RoundsAsync(int rounds)
    {
        await using Workstation station = await Workstation.StartAsync();
        await station.RunAsync(OwnKubeconfig);
        string before = await station.InventoryAsync();
        for (int round = 0; round < rounds; round++)
        {
            // Every second cluster is deleted while its pod starts.
            await station.RunAsync($"""
                kapell up --name round --registry --ready-timeout 5m
                kubectl run web --image=busybox -- sleep 1000
                [ {round % 2} = 1 ] || kubectl wait pod/web --for=condition=Ready --timeout=5m
                kapell delete round --yes
                """);
        }

        await AssertAsBeforeAsync(station, before);
    }

    // The kernel removes a namespace's devices, and init reaps processes, a moment after their end.
    private static Task<string> AssertAsBeforeAsync(Workstation station, string before) =>
        Wait.ForAsync(station.InventoryAsync, now => now == before, what: "the machine as it was:\n" + before);
}
